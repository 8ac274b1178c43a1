using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Dashboard;

namespace Microsoft.AspNetCore.Builder;

/// <summary>Adds the status page of Orleans.Replication to a web application.</summary>
public static class ReplicationDashboardExtensions
{
    private const string Refusal =
        "Outside Development, the dashboard needs an authorization policy. Write app.MapReplicationDashboard()"
        + ".RequireAuthorization(\"your policy\"), and do not apply AllowAnonymous to it.";

    /// <summary>
    /// Maps a read-only page that shows the whole cluster, also without a majority. Outside the environment Development, it answers
    /// 403 until <c>RequireAuthorization</c> is called on the result or on its route group. A fallback policy is not enough.
    /// </summary>
    /// <param name="endpoints">The application. It must run a silo with a replica.</param>
    /// <param name="pattern">The path of the page.</param>
    /// <exception cref="ReplicationConfigurationException">The application has no silo with a replica.</exception>
    public static IEndpointConventionBuilder MapReplicationDashboard(
        this IEndpointRouteBuilder endpoints, [StringSyntax("Route")] string pattern = "/replication")
    {
        ArgumentNullException.ThrowIfNull(endpoints);
        ArgumentNullException.ThrowIfNull(pattern);
        var services = endpoints.ServiceProvider;
        if (services.GetService<IServiceProviderIsService>()?.IsService(typeof(ISiloOverview)) == false)
        {
            throw new ReplicationConfigurationException(
                "The dashboard needs a silo with a replica in the same process. Map it in a silo that calls AddRaftReplication().");
        }

        var isDevelopment = services.GetRequiredService<IHostEnvironment>().IsDevelopment();
        var views = new Lazy<SharedView>(() => new SharedView(services));
        return endpoints.MapGet(pattern, ServeAsync).WithDisplayName("Replication dashboard").ExcludeFromDescription();

        async Task ServeAsync(HttpContext context)
        {
            var response = context.Response;
            response.Headers.CacheControl = "no-store";
            response.Headers.XContentTypeOptions = "nosniff";
            response.Headers.ContentSecurityPolicy = DashboardPage.SecurityPolicy;
            response.Headers["Referrer-Policy"] = "no-referrer";
            if (!isDevelopment && !HasPolicy(context.GetEndpoint()))
            {
                (response.StatusCode, response.ContentType) = (StatusCodes.Status403Forbidden, "text/plain; charset=utf-8");
                await response.WriteAsync(Refusal, context.RequestAborted).ConfigureAwait(false);
                return;
            }

            var isData = context.Request.Query.ContainsKey("data");
            var body = isData ? await views.Value.GetAsync().WaitAsync(context.RequestAborted).ConfigureAwait(false) : DashboardPage.Html;
            response.ContentType = isData ? "application/json" : "text/html; charset=utf-8";
            await response.Body.WriteAsync(body, context.RequestAborted).ConfigureAwait(false);
        }
    }

    /// <summary>ASP.NET Core enforces the policy, and refuses such an endpoint if its middleware is missing.</summary>
    private static bool HasPolicy(Endpoint? endpoint) =>
        endpoint?.Metadata.GetMetadata<IAuthorizeData>() is not null && endpoint.Metadata.GetMetadata<IAllowAnonymous>() is null;
}
