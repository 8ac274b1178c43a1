using System.CommandLine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>The commands, with their output and their network. The simulator replaces these two.</summary>
internal sealed class Tool : InvocationConfiguration
{
    public Func<DialSettings, CancellationToken, Task<ISiloLink>> Dial { get; init; } = SiloDial.ConnectAsync;

    /// <summary>Opens the standard output for bytes.</summary>
    public Func<Stream> OpenOutput { get; init; } = Console.OpenStandardOutput;

    /// <summary>True if JSON must be ASCII, because a shell may decode the output with any code page.</summary>
    public bool EscapesJson { get; init; }

    /// <summary>Cancelled when nobody reads the output any more.</summary>
    public CancellationToken OutputClosed { get; init; }

    /// <summary>Opens the standard output for JSON Lines in UTF-8.</summary>
    public Stream OpenLines() => EscapesJson ? new AsciiLines(OpenOutput()) : OpenOutput();

    public static Tool Of(ParseResult arguments) => (Tool)arguments.InvocationConfiguration;

    /// <returns>The exit code.</returns>
    public async Task<int> RunAsync(IReadOnlyList<string> args)
    {
        var root = CreateCommands();
        TypedValues.AddTo(root);

        // A key or a name may start with @, so the commands that take them read no response files.
        var parsing = new ParserConfiguration();
        if (args is ["state" or "sql" or "export" or "import", ..] or ["indexes", "find", ..])
            parsing.ResponseFileTokenReplacer = null;
        var arguments = root.Parse(args, parsing);
        if (arguments.Errors.Count == 0 && arguments.CommandResult.Command.Options.Any(option => option.Name == "--scratch")
            && arguments.GetValue<DirectoryInfo?>("--scratch") is { } scratch)
            ScratchSpace.DeleteLeftovers(scratch.FullName);
        var code = await arguments.InvokeAsync(this).ConfigureAwait(false);
        return arguments.Errors.Count > 0 ? ExitCodes.WrongArguments : code;
    }

    private static RootCommand CreateCommands() => new(
        """
        Manages the replication groups of Orleans.Replication.

        The first start of a cluster: init.
        Commands for a running silo, over the network (--at): status, catalog, move, members, shards, incarnations, settings,
        can-stop, stores, streams, raise-version, transfer, snapshot, compact, backup.
        Commands for the data of grains: state list, state get, state put, state delete, state delete-all, state revert,
        sql, usage, export, import.
        Commands for a folder with recovery points: points, merge, state history.
        Commands for local files, while the silo is stopped: keygen, verify, restore, migrate, log dump, recover, quarantine undo.

        Exit codes: 0 done; 1 not done, see the message; 2 wrong arguments; 3 damage found; 4 the silo cannot be reached or is not ready: retry.
        """)
    {
        new InitCommand(),
        new KeygenCommand(),
        new StatusCommand(),
        new CatalogCommand(),
        new StateCommands(),
        new IndexesCommand(),
        new ExpiryCommand(),
        new SqlCommand(),
        new UsageCommand(),
        new ChangesCommand(),
        new ExportCommand(),
        new ImportCommand(),
        new MoveCommand(),
        new MembersCommand(),
        new CanStopCommand(),
        new ShardsCommand(),
        new IncarnationsCommand(),
        new SettingsCommand(),
        new StoresCommand(),
        new StreamsCommand(),
        new RaiseVersionCommand(),
        new TransferCommand(),
        new SnapshotCommand(),
        new CompactCommand(),
        new BackupCommand(),
        new PointsCommand(),
        new MergeCommand(),
        new VerifyCommand(),
        new RestoreCommand(),
        new MigrateCommand(),
        new LogCommand(),
        new RecoverCommand(),
        new QuarantineCommand(),
    };
}
