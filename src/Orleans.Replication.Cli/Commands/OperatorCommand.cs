using System.CommandLine;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;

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

    /// <summary>
    /// True if the output is all that the command does. It then ends when its pipe is closed, as after <c>| head</c>.
    /// </summary>
    protected virtual bool OnlyPrints => false;

    /// <returns>The exit code.</returns>
    protected abstract Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken);

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var errors = arguments.InvocationConfiguration.Error;
        var tool = Tool.Of(arguments);
        var closed = OnlyPrints ? tool.OutputClosed : CancellationToken.None;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(closed, cancellationToken);
        try
        {
            var report = new Report(tool.Output, arguments.GetValue(_json), tool.EscapesJson);
            var code = await RunAsync(arguments, report, either.Token).ConfigureAwait(false);

            // Each command that writes to a data folder has this option.
            if (Options.FirstOrDefault(option => option.Name == "--data") is Option<DirectoryInfo> data
                && arguments.GetValue(data) is { } folder && FileOwners.Warn(folder.FullName) is { } warning)
                await errors.WriteLineAsync(warning, CancellationToken.None).ConfigureAwait(false);
            return code;
        }
        catch (OperationCanceledException) when (closed.IsCancellationRequested)
        {
            return ExitCodes.Done;
        }
        catch (AdminException error)
        {
            await errors.WriteLineAsync(Model.UserText.PrintableLines(error.Message), CancellationToken.None).ConfigureAwait(false);
            return error.ExitCode;
        }
        catch (ArgumentException error)
        {
            await errors.WriteLineAsync(Model.UserText.PrintableLines(error.Message), CancellationToken.None).ConfigureAwait(false);
            return ExitCodes.WrongArguments;
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            await errors.WriteLineAsync("Interrupted. A change that a silo has received may still have an effect.", CancellationToken.None)
                .ConfigureAwait(false);
            return ExitCodes.NotDone;
        }
        catch (Exception error) when (error
            is RaftException or IOException or UnauthorizedAccessException or PlatformNotSupportedException)
        {
            await errors.WriteLineAsync(Model.UserText.PrintableLines(error.Message), CancellationToken.None).ConfigureAwait(false);
            return ExitCodes.NotDone;
        }
        catch (TypeInitializationException) when (RocksDbLibrary.FindProblem() is not null)
        {
            await errors.WriteLineAsync(RocksDbLibrary.FindProblem()!.Message, CancellationToken.None).ConfigureAwait(false);
            return ExitCodes.NotDone;
        }
    }
}
