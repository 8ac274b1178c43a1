using System.Reflection;
using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Internals;

/// <summary>The hosted service of the web server, and the host's own list of its hosted services.</summary>
/// <param name="parts">Hands out the parts.</param>
/// <param name="feature">The subject of a refusal.</param>
internal sealed class HostedServices(InternalParts parts, string feature)
{
    private const string Hosting = "Microsoft.AspNetCore.Hosting";

    private static readonly Part<Type> WebServer = new("GenericWebHostService", () =>
        Type.GetType($"{Hosting}.GenericWebHostService, {Hosting}") is { } type
            && type.IsAssignableTo(typeof(IHostedService)) ? type : null);

    private static readonly Part<FieldInfo> List = new("Host._hostedServices", () =>
        Type.GetType("Microsoft.Extensions.Hosting.Internal.Host, Microsoft.Extensions.Hosting")
            ?.GetField("_hostedServices", BindingFlags.Instance | BindingFlags.NonPublic) is { } field
            && field.FieldType == typeof(IEnumerable<IHostedService>) ? field : null);

    /// <summary>
    /// Returns the type of the hosted service that runs the web server; null in a process without ASP.NET Core.
    /// </summary>
    /// <exception cref="NotSupportedException">The part is missing.</exception>
    public Type? FindWebServerType()
    {
        // This class is public.
        if (Type.GetType($"{Hosting}.WebHostBuilderExtensions, {Hosting}") is null)
            return null;
        parts.Require(feature, WebServer);
        return parts.Find(WebServer);
    }

    /// <summary>Replaces the hosted services of a starting host, before it starts the first one.</summary>
    /// <returns>False if this is not the host of .NET.</returns>
    /// <exception cref="NotSupportedException">The part is missing.</exception>
    public bool TryChange(IHost host, Func<IEnumerable<IHostedService>, IEnumerable<IHostedService>> change)
    {
        parts.Require(feature, List);
        var field = parts.Find(List)!;
        if (!field.DeclaringType!.IsInstanceOfType(host) || field.GetValue(host) is not IEnumerable<IHostedService> services)
            return false;
        field.SetValue(host, change(services));
        return true;
    }
}
