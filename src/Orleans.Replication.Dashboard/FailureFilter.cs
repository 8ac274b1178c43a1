using System.Reflection;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Classes;
using Orleans.Runtime;
using Orleans.Runtime.Messaging;
using Orleans.Storage;

namespace Orleans.Replication.Dashboard;

/// <summary>Turns the error of a write into a status code that states whether the write has happened.</summary>
/// <remarks>
/// The message of an error can have a stored value or the address of a silo. So outside Development, the caller gets it only
/// if the application has thrown an exception type of its own.
/// </remarks>
internal static partial class FailureFilter
{
    private const string LogCategory = "Orleans.Replication.StatusCodes";

    private static readonly Assembly[] Product =
    [
        typeof(ReplicationException).Assembly, typeof(IReplicationHost).Assembly, typeof(TypeTable).Assembly, typeof(RaftException).Assembly,
    ];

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
            var services = context.HttpContext.RequestServices;
            if (services.GetService<IHostEnvironment>()?.IsDevelopment() == true || IsOwn(FindThrownType(error)))
                return Problem(context, error.Message, status);
            if (services.GetService<ILoggerFactory>()?.CreateLogger(LogCategory) is { } logger)
                LogAnswered(logger, error, status);
            return Problem(context, TextOf(status), status);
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

    /// <summary>Only the name of an operation's exception leaves the leader. Returns null if this process lacks the type.</summary>
    private static Type? FindThrownType(Exception error) => error is OperationRejectedException { ErrorType: [_, ..] name }
        ? AppDomain.CurrentDomain.GetAssemblies().Select(assembly => assembly.GetType(name.Split('[')[0])).FirstOrDefault(type => type is not null)
        : error.GetType();

    /// <summary>An assembly that is signed with another key than the program is a library, such as a parser or a driver.</summary>
    private static bool IsOwn(Type? type) => type is not null && type.IsOfApplication && !Product.Contains(type.Assembly)
        && (type.Assembly.GetName().GetPublicKeyToken() is not [_, ..] key
            || key.SequenceEqual(Assembly.GetEntryAssembly()?.GetName().GetPublicKeyToken() ?? []));

    private static string TextOf(int status) => status switch
    {
        StatusCodes.Status400BadRequest => "The request was rejected. Nothing was written.",
        StatusCodes.Status409Conflict => "The data has changed meanwhile. Nothing was written.",
        StatusCodes.Status503ServiceUnavailable => "The service is unavailable. Nothing was written. Retry later.",
        _ => "The request was not answered in time. Its write may have happened.",
    };

    private static IResult Problem(EndpointFilterInvocationContext context, string reason, int status)
    {
        if (status == StatusCodes.Status503ServiceUnavailable)
            context.HttpContext.Response.Headers.RetryAfter = "1";
        return Results.Problem(reason, statusCode: status);
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "A request was answered with the status {Status}, and without this reason.")]
    private static partial void LogAnswered(ILogger logger, Exception exception, int status);
}
