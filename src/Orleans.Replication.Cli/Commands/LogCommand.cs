using System.CommandLine;
using System.Text;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary><c>log</c>: shows the log of a stopped silo.</summary>
internal sealed class LogCommand : System.CommandLine.Command
{
    public LogCommand() : base("log", "Shows the log of a stopped silo.") => Subcommands.Add(new LogDumpCommand());
}

/// <summary><c>log dump</c>: prints the entries of a log.</summary>
internal sealed class LogDumpCommand : OperatorCommand
{
    private const int MaxKeyBytes = 64;

    private readonly Option<DirectoryInfo> _data = new("--data") { Description = "The data folder of the silo. The silo must be stopped.", HelpName = "DIR", Required = true };
    private readonly Option<string> _group = new("--group") { Description = "The group. Default: default.", HelpName = "NAME", DefaultValueFactory = _ => "default" };
    private readonly Option<long?> _from = new("--from") { Description = "The first entry. Default: the first entry after the newest snapshot.", HelpName = "INDEX" };
    private readonly Option<long?> _to = new("--to") { Description = "The last entry. Default: the last entry of the log.", HelpName = "INDEX" };

    public LogDumpCommand() : base(
        "dump", "Prints the entries of a log, with their commands and membership changes. With --json, prints one entry per line. Damaged entries are marked, and do not hide the others. Payloads are not printed.")
    {
        foreach (var option in (Option[])[_data, _group, _from, _to])
            Options.Add(option);
    }

    protected override bool OnlyPrints => true;

    protected override Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var damaged = false;
        foreach (var entry in RaftGroupFolder.ReadLog(
            arguments.GetRequiredValue(_data).FullName, arguments.GetRequiredValue(_group), arguments.GetValue(_from), arguments.GetValue(_to)))
        {
            // Damage that was found stays in the exit code, also if nobody reads on.
            if (damaged && Tool.Of(arguments).OutputClosed.IsCancellationRequested)
                break;
            cancellationToken.ThrowIfCancellationRequested();
            damaged |= entry.Problem is not null;
            report.WriteLine(Describe(entry), () => Tell(entry));
        }

        return Task.FromResult(damaged ? ExitCodes.Damaged : ExitCodes.Done);
    }

    private static object Describe(RaftLogEntry entry) => new
    {
        entry.Index,
        entry.Term,
        entry.Kind,
        entry.Bytes,
        entry.Committed,
        entry.Time,
        entry.Problem,
        Members = entry.Members.Select(member => new { PeerId = member.Id, Addresses = member.Address.Split(','), member.Role }),
        Commands = entry.Commands.Select(command => new
        {
            Kind = command.Result,
            command.Session,
            command.Sequence,
            command.Table,
            Changes = command.Changes.Select(change => new
            {
                Key = TextOf(change.Key.Span),
                KeyHex = Convert.ToHexString(change.Key.Span),
                KeyBytes = change.Key.Length,
                change.IsDeleted,
                change.Bytes,
            }),
        }),
    };

    private static string Tell(RaftLogEntry entry)
    {
        var text = new StringBuilder($"{entry.Index}  term {entry.Term}  {entry.Kind}  {entry.Bytes} bytes");
        if (entry.Time is { } time)
            text.Append($"  {time:yyyy-MM-ddTHH:mm:ss.fffZ}");
        if (!entry.Committed)
            text.Append("  not known to be committed");
        if (entry.Problem is { } problem)
            text.Append($"  DAMAGED: {problem}");
        foreach (var member in entry.Members)
            text.Append($"{Environment.NewLine}    {member.Role.ToString().ToLowerInvariant()} {member.Id}  {member.Address}");
        foreach (var command in entry.Commands)
        {
            text.Append(Environment.NewLine);
            text.Append(command.Session == 0
                ? "    opens a session"
                : $"    session {command.Session} #{command.Sequence}  {command.Result}  {command.Table}");
            foreach (var change in command.Changes)
                text.Append($"{Environment.NewLine}        key {TextOf(change.Key.Span)} ({change.Key.Length} bytes)  {(change.IsDeleted ? "deleted" : $"{change.Bytes} bytes")}");
        }

        return text.ToString();
    }

    /// <summary>Returns a key as text if it is printable, else as hexadecimal bytes.</summary>
    private static string TextOf(ReadOnlySpan<byte> key)
    {
        var shown = key[..Math.Min(key.Length, MaxKeyBytes)];
        var rest = key.Length > MaxKeyBytes ? "…" : string.Empty;
        foreach (var b in shown)
        {
            if (b is < 0x20 or > 0x7e)
                return "0x" + Convert.ToHexString(shown) + rest;
        }

        return Encoding.ASCII.GetString(shown) + rest;
    }
}
