using Orleans.Runtime;

namespace Orleans.Replication.Lifecycle;

/// <summary>
/// Prints only the message of an unhandled configuration error, and ends the process with exit code 1. Without this class, .NET prints a long stack trace and aborts with exit code 134. Errors that
/// the program handles, and other errors, are not affected.
/// </summary>
internal static class UnhandledConfigurationErrors
{
    private static int _isObserved;

    /// <summary>Starts handling these errors. Can be called more than once.</summary>
    public static void Observe()
    {
        if (Interlocked.Exchange(ref _isObserved, 1) == 0)
            AppDomain.CurrentDomain.UnhandledException += static (_, unhandled) => Exit(unhandled.ExceptionObject as Exception);
    }

    private static void Exit(Exception? unhandled)
    {
        for (var error = unhandled; error is not null; error = error.InnerException)
        {
            if (error is not (ReplicationConfigurationException or OrleansConfigurationException))
                continue;
            Console.Error.WriteLine(error.Message);
            Environment.Exit(1);
        }
    }
}
