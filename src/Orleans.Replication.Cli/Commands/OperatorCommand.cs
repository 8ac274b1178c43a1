using System.CommandLine;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cli;

/// <summary>The base class of the commands: writes their output, and converts exceptions to messages and exit codes.</summary>
internal abstract class OperatorCommand : System.CommandLine.Command
{
    private readonly Option<bool> _json = new("--json") { Description = "Writes JSON instead of text." };

    protected OperatorCommand(string name, string description) : base(name, description)
    {
        Options.Add(_json);
        SetAction(RunAsync);
    }

    /// <returns>The exit code.</returns>
    protected abstract Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken);

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var errors = arguments.InvocationConfiguration.Error;
        try
        {
            return await RunAsync(arguments, new Report(arguments.InvocationConfiguration.Output, arguments.GetValue(_json)), cancellationToken).ConfigureAwait(false);
        }
        catch (AdminException error)
        {
            await errors.WriteLineAsync(error.Message).ConfigureAwait(false);
            return error.ExitCode;
        }
        catch (ArgumentException error)
        {
            await errors.WriteLineAsync(error.Message).ConfigureAwait(false);
            return ExitCodes.WrongArguments;
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            await errors.WriteLineAsync("Interrupted. A change that a silo has received may still have an effect.").ConfigureAwait(false);
            return ExitCodes.NotDone;
        }
        catch (Exception error) when (error is RaftException or IOException or UnauthorizedAccessException)
        {
            await errors.WriteLineAsync(error.Message).ConfigureAwait(false);
            return ExitCodes.NotDone;
        }
    }
}
