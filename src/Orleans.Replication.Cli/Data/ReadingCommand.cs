using System.CommandLine;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>A command that reads entries from a running cluster, or from a backup.</summary>
internal abstract class ReadingCommand : DataCommand
{
    private readonly Option<FileInfo?> _from = new("--from")
    {
        Description = "Reads a backup file, and needs no silo. If --at names one, it decodes binary values.",
        HelpName = "BACKUP",
    };
    private readonly Option<string?> _type = DataFiles.VerbatimOption(
        "--type", "TYPE", "Only this grain type, as in a grain id.");
    private readonly Option<string?> _prefix = DataFiles.VerbatimOption(
        "--prefix", "TEXT", "Only grains whose key starts with this text.");
    private readonly Option<string?> _name = DataFiles.VerbatimOption(
        "--name", "NAME", "Only states and reminders with this name.");

    private string _advice = "";

    protected ReadingCommand(string name, string description, bool hasFilter) : base(name, description)
    {
        foreach (var option in (Option[])[Provider, .. hasFilter ? (Option[])[_type, _prefix, _name] : [], _from, Scratch])
            Options.Add(option);
        DescribeDecodingTimeout();
    }

    /// <summary>Writes the lines of a request.</summary>
    /// <returns>The number of entries.</returns>
    protected delegate Task<long> Source(ReadDataRequest request, Stream destination);

    /// <remarks>An export to a file prints nothing before its end.</remarks>
    protected sealed override bool OnlyPrints => true;

    protected sealed override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var exitCode = arguments.GetValue(_from) is { } file
            ? await ReadBackupAsync(file, arguments, report, cancellationToken).ConfigureAwait(false)
            : await base.RunAsync(arguments, report, cancellationToken).ConfigureAwait(false);

        // For a script, an empty result is an ordinary one.
        if (exitCode != ExitCodes.Done || !arguments.GetValue<bool>("--json"))
            NoteAdvice(arguments, _advice);
        return exitCode;
    }

    private async Task<int> ReadBackupAsync(
        FileInfo file, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (Directory.Exists(file.FullName))
            throw new ArgumentException($"--from is the folder '{file.FullName}'. Name one backup file.");
        var archive = await BackupArchive.OpenAsync(file.FullName, cancellationToken).ConfigureAwait(false);
        using var backup = new BackupData(archive, arguments.GetValue(Scratch)?.FullName);
        if (!backup.IsWhole)
            Note(arguments, $"This backup has only the group '{archive.Groups[0]}'. Data in other groups and shards is not in it.");
        var export = new EntryExport(await backup.OpenAsync(cancellationToken).ConfigureAwait(false), services: null);
        var silo = new DecodingSilo(patience => ConnectAsync(arguments, patience, cancellationToken));
        await using var closing = silo.ConfigureAwait(false);
        return await ReadAsync(WriteAsync, arguments, report).ConfigureAwait(false);

        async Task<long> WriteAsync(ReadDataRequest request, Stream destination)
        {
            using var decoded = new DecodedLines(destination, silo.ConnectAsync, note => Note(arguments, note));
            var decodes = request.Form is DataForm.Get or DataForm.Export && NamesSilo(arguments);
            var entries = await export.WriteAsync(request, decodes ? decoded : destination, cancellationToken)
                .ConfigureAwait(false);
            await decoded.FlushAsync(cancellationToken).ConfigureAwait(false);
            NoteUncertain(arguments, request, entries, export.UncertainRows);
            _advice = export.Advice;
            return entries;
        }
    }

    protected sealed override Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken) =>
        ReadAsync(
            async (request, to) =>
            {
                using var backlog = new ReaderBacklog(to, arguments.GetValue(Scratch)?.FullName);
                var reply = await client.AskDataAsync(new() { Read = request }, backlog, cancellationToken).ConfigureAwait(false);
                await backlog.FlushAsync(cancellationToken).ConfigureAwait(false);
                NoteUncertain(arguments, request, reply.Entries, reply.UncertainRows);
                _advice = reply.Advice;
                return reply.Entries;
            },
            arguments,
            report);

    protected abstract Task<int> ReadAsync(Source source, ParseResult arguments, Report report);

    /// <summary>Returns a request with the filter in the options.</summary>
    protected ReadDataRequest RequestOf(DataForm form, ParseResult arguments)
    {
        var request = new ReadDataRequest
        {
            Form = form,
            KnowsChecks = true,
            Provider = arguments.GetValue(Provider) ?? "",
            GrainType = arguments.GetValue(_type) is ""
                ? throw new ArgumentException("--type is empty.")
                : ListedText.Parse(arguments.GetValue(_type) ?? ""),
            KeyPrefix = ListedText.Parse(arguments.GetValue(_prefix) ?? ""),
        };
        if (arguments.GetValue(_name) is { } name)
            request.Name = ListedText.Parse(name);
        return request;
    }

    /// <remarks>A grain with entries has been called, so it has taken its rows.</remarks>
    private static void NoteUncertain(ParseResult arguments, ReadDataRequest request, long entries, long rows)
    {
        if (rows == 0 || request.Form == DataForm.Count || (request.Form == DataForm.Get && entries > 0))
            return;
        Note(arguments,
            $"{rows:N0} rows of a former store may belong to the selected grains, but their grain is not certain. A grain "
            + "takes its row at its first call. Until then, the row is only shown as the grain type sys.moved-row.");
    }
}

/// <summary>Passes each line that is written to it to a method.</summary>
internal sealed class LineSink(Action<ReadOnlyMemory<byte>> receive) : MemoryStream
{
    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        while (buffer.Span.IndexOf((byte)'\n') is >= 0 and var end)
        {
            Write(buffer.Span[..(end + 1)]);
            receive(GetBuffer().AsMemory(0, (int)Length));
            SetLength(0);
            buffer = buffer[(end + 1)..];
        }

        Write(buffer.Span);
        return default;
    }
}
