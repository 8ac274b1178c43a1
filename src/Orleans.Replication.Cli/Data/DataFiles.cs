using System.CommandLine;
using System.Globalization;
using System.Text;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Spectre.Console;

namespace Orleans.Replication.Cli;

/// <summary>What the commands for the data of grains share: their files, their request and their output.</summary>
internal static class DataFiles
{
    /// <summary>The name of the standard input or output.</summary>
    public const string Standard = "-";

    /// <summary>Creates an argument for a path or <see cref="Standard"/>.</summary>
    public static Argument<string> PathArgument(string description) => Verbatim("FILE", description);

    /// <summary>Creates an argument that keeps its text, because spaces and quotes can be a part of a key.</summary>
    public static Argument<string> Verbatim(string name, string description) =>
        new(name) { Description = description, CustomParser = result => result.Tokens[0].Value };

    /// <inheritdoc cref="Verbatim"/>
    public static Option<string?> VerbatimOption(string name, string helpName, string description) =>
        new(name) { Description = description, HelpName = helpName, CustomParser = result => result.Tokens[^1].Value };

    /// <summary>Returns the full path, or <see cref="Standard"/>.</summary>
    /// <exception cref="ArgumentException">The text is not a path.</exception>
    public static string Resolve(string text)
    {
        try
        {
            return text == Standard ? text : Path.GetFullPath(TypedPath.Resolve(text));
        }
        catch (FormatException error)
        {
            throw new ArgumentException($"FILE is {SettingText.Show(text)}. {error.Message}", error);
        }
    }

    /// <summary>Sends a request, and writes the lines of its answer to <paramref name="destination"/>.</summary>
    /// <exception cref="AdminException">The silo refused or failed, or the connection was lost.</exception>
    public static async Task<DataReply> AskDataAsync(
        this AdminClient client, DataRequest request, Stream? destination, CancellationToken cancellationToken)
    {
        request.PatienceMilliseconds = (uint)Math.Min(client.Timeout.TotalMilliseconds, 60_000);
        var response = await client.AskAsync(new() { Data = request }, ReplicationGroups.Default, destination, cancellationToken)
            .ConfigureAwait(false);
        return response.Data;
    }

    /// <summary>Sends a request for plain rows, which only reads.</summary>
    /// <exception cref="AdminException">The silo refused or failed.</exception>
    public static async Task<DataReply> AskRowsAsync(
        this AdminClient client, DataRequest request, Stream? rows, CancellationToken cancellationToken)
    {
        try
        {
            return await client.AskDataAsync(request, rows, cancellationToken).ConfigureAwait(false);
        }
        catch (AdminException error)
        {
            var message = error.Message.Replace(" The request may still have an effect.", "", StringComparison.Ordinal);
            throw new AdminException(error.ExitCode, message, error);
        }
    }

    /// <inheritdoc cref="UserText.Printable"/>
    public static string Printable(string text) => UserText.Printable(text);

    /// <summary>True if the standard error is a terminal.</summary>
    public static bool ShowsProgress => !Console.IsErrorRedirected;

    /// <summary>Returns the terminal for progress. Call it only if <see cref="ShowsProgress"/>.</summary>
    public static IAnsiConsole CreateErrorConsole() =>
        AnsiConsole.Create(new() { Out = new AnsiConsoleOutput(Console.Error), Interactive = InteractionSupport.Yes });

    /// <summary>Runs work that reports how much of <paramref name="total"/> is done. A terminal shows a bar meanwhile.</summary>
    public static Task WithProgressAsync(string title, long total, Func<Action<long>, Task> work)
    {
        if (!ShowsProgress)
            return work(_ => { });
        return CreateErrorConsole()
            .Progress()
            .Columns(new TaskDescriptionColumn(), new ProgressBarColumn(), new PercentageColumn(), new RemainingTimeColumn())
            .AutoClear(true)
            .StartAsync(context =>
            {
                var bar = context.AddTask(title, maxValue: Math.Max(total, 1));
                return work(done => bar.Value = done);
            });
    }
}
