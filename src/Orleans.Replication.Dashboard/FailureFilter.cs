using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Runtime;
using Orleans.Runtime.Messaging;
using Orleans.Storage;

namespace Orleans.Replication.Dashboard;

/// <summary>Turns the error of a write into a status code that states whether the write has happened.</summary>
internal static class FailureFilter
{
    public static async ValueTask<object?> InvokeAsync(EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        var lifetime = context.HttpContext.RequestServices.GetRequiredService<IHostApplicationLifetime>();
        if (!lifetime.ApplicationStarted.IsCancellationRequested || lifetime.ApplicationStopping.IsCancellationRequested)
            return Problem(context, "The silo is starting or stopping.", StatusCodes.Status503ServiceUnavailable);
        try
        {
            return await next(context).ConfigureAwait(false);
        }
        catch (Exception error) when (StatusOf(error) is { } status)
        {
            return Problem(context, error.Message, status);
        }
    }

    // Any other exception is a fault of the application. It is logged, and the answer is 500.
    private static int? StatusOf(Exception error) => error switch
    {
        InconsistentStateException or VersionMismatchException => StatusCodes.Status409Conflict,
        OperationRejectedException rejection when !IsBug(rejection) => StatusCodes.Status400BadRequest,
        ReplicationUnavailableException => StatusCodes.Status503ServiceUnavailable,
        ReplicationOutcomeUnknownException or TimeoutException => StatusCodes.Status504GatewayTimeout,

        // The call was lost on its way to another silo, or its answer on the way back.
        OrleansMessageRejectionException or ConnectionFailedException => StatusCodes.Status504GatewayTimeout,

        // Orleans wraps the error of a failed save, and the provider wraps its cause.
        OrleansException or RaftGrainStorageException when error.InnerException is { } cause => StatusOf(cause),
        _ => null,
    };

    // An operation refuses a request with one of these, or with a type of the application. The leading silo logs the stack of a bug.
    private static bool IsBug(OperationRejectedException rejection) => rejection.IsCausedBy<SystemException>()
        && !rejection.IsCausedBy<ArgumentException>() && !rejection.IsCausedBy<InvalidOperationException>()
        && !rejection.IsCausedBy<OverflowException>() && !rejection.IsCausedBy<FormatException>();

    private static IResult Problem(EndpointFilterInvocationContext context, string reason, int status)
    {
        if (status == StatusCodes.Status503ServiceUnavailable)
            context.HttpContext.Response.Headers.RetryAfter = "1";
        return Results.Problem(reason, statusCode: status);
    }
}
