using System.Globalization;
using System.Text.RegularExpressions;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>
/// Imports entries of the first backup through a temporary file. The operator never sees that file, so errors name the
/// entry and not its line.
/// </summary>
/// <param name="good">Writes the entries of the first backup.</param>
internal sealed partial class RevertImport(AdminClient client, EntryExport good, RevertPlan plan, string? scratch) : IDisposable
{
    private readonly FileStream _lines = ScratchSpace.CreateFile(scratch);

    /// <summary>For each line, the position of its entry in the plan.</summary>
    private readonly FileStream _owners = ScratchSpace.CreateFile(scratch);

    /// <summary>True to store values that a grain could not read.</summary>
    public bool Unchecked { get; init; }

    public long Bytes => _lines.Length;

    /// <summary>Replaces the lines of the file with those of the entries to put back.</summary>
    public async Task FillAsync(IEnumerable<PlannedEntry> entries, CancellationToken cancellationToken)
    {
        _lines.SetLength(0);
        _owners.SetLength(0);
        using var lines = new LineWriter(_lines);
        foreach (var (entry, _, position) in entries.Where(one => one.Step == RevertStep.PutBack))
        {
            await good.WriteAsync(entry.Id, entry.ETag, lines, cancellationToken).ConfigureAwait(false);
            AddOwner(position, lines.Count);
        }

        await lines.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Lets the silo check that the grains can read the values. Writes nothing.</summary>
    public Task CheckAsync(PlannedKeys? keys, Action<long> progressed, CancellationToken cancellationToken) =>
        RunAsync(writes: false, keys, _ => { }, progressed, cancellationToken);

    /// <param name="changed">Receives each entry that stays, because it has another etag.</param>
    public Task<ImportRun> WriteAsync(
        Action<PlannedEntry> changed, Action<long> progressed, CancellationToken cancellationToken) =>
        RunAsync(writes: true, keys: null, changed, progressed, cancellationToken);

    public void Dispose()
    {
        _lines.Dispose();
        _owners.Dispose();
    }

    [GeneratedRegex("Line ([0-9]+): ")]
    private static partial Regex LineNumber();

    private async Task<ImportRun> RunAsync(
        bool writes, PlannedKeys? keys, Action<PlannedEntry> changed, Action<long> progressed, CancellationToken cancellationToken)
    {
        var request = new ImportRequest { Writes = writes, Unchecked = Unchecked, IfUnchanged = true, FromBackup = true };
#pragma warning disable CA2000 // It would only dispose the stream, which this object owns.
        var run = new ImportRun(client, new ImportFile(_lines), request, fromLine: 1)
        {
            Changed = entry => changed(OwnerOf(entry.FirstLine)),
            Keys = keys,
        };
#pragma warning restore CA2000
        try
        {
            if (Bytes > 0)
                await run.RunAsync(progressed, cancellationToken).ConfigureAwait(false);
            return run;
        }
        catch (Exception error) when (error is AdminException or ArgumentException)
        {
            var message = LineNumber().Replace(error.Message, NameOwner, count: 1);
            var exitCode = (error as AdminException)?.ExitCode ?? (writes ? ExitCodes.NotDone : ExitCodes.WrongArguments);
            throw new AdminException(exitCode, message, error);
        }
    }

    private string NameOwner(Match number) =>
        long.TryParse(number.Groups[1].ValueSpan, CultureInfo.InvariantCulture, out var line)
        && line >= 1 && line <= _owners.Length / sizeof(long)
            ? $"{OwnerOf(line).Entry.Id}: "
            : number.Value;

    private void AddOwner(long position, long lastLine)
    {
        while (_owners.Position < lastLine * sizeof(long))
            _owners.Write(BitConverter.GetBytes(position));
    }

    private PlannedEntry OwnerOf(long line)
    {
        Span<byte> position = stackalloc byte[sizeof(long)];
        _owners.Position = (line - 1) * sizeof(long);
        _owners.ReadExactly(position);
        return plan.Read(BitConverter.ToInt64(position));
    }
}
