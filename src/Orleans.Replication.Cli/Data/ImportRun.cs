using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary>Sends a file to a silo once, to check it or to write it. A few batches are on their way at the same time.</summary>
/// <param name="template">The request without its lines.</param>
/// <param name="fromLine">The line from which entries are sent.</param>
internal sealed class ImportRun(AdminClient client, ImportFile file, ImportRequest template, long fromLine)
{
    /// <summary>More would only wait in the memory of the silo.</summary>
    private const int MaxRunning = 6;

    private readonly Queue<(LineBatch Batch, Task<DataReply> Reply)> _running = [];
    private bool _skipsEntry;

    /// <summary>All entries before this line were answered.</summary>
    public long ResumeLine { get; private set; } = fromLine;

    /// <summary>The number of these entries.</summary>
    public long Entries { get; private set; }

    public CountedEntries Existing { get; } = new();

    /// <summary>With <see cref="ImportRequest.IfUnchanged"/>: receives each entry that has another etag.</summary>
    public Action<CountedEntries>? Changed { get; init; }

    /// <summary>With <see cref="ImportRequest.IfUnchanged"/>: the entries that had the value of their line already.</summary>
    public long Same { get; private set; }

    /// <summary>For a check: receives what the entries would do to unique indexes.</summary>
    public PlannedKeys? Keys { get; init; }

    public CountedEntries Untyped { get; } = new();

    /// <summary>The nearest known names for the first of the <see cref="Untyped"/> entries; may be empty.</summary>
    public string Advice { get; private set; } = "";

    public CountedEntries Doubtful { get; } = new();

    public CountedEntries Ambiguous { get; } = new();

    public CountedEntries WithoutHolders { get; } = new();

    /// <summary>True if a grain could not be deactivated.</summary>
    public bool MayBeActive { get; private set; }

    public HashSet<string> Groups { get; } = [];

    /// <summary>The answer to the last batch.</summary>
    public DataReply Last { get; private set; } = new();

    /// <exception cref="ArgumentException">A line is invalid.</exception>
    /// <exception cref="AdminException">The silo has refused a line, or has failed.</exception>
    public async Task RunAsync(Action<long> progressed, CancellationToken cancellationToken)
    {
        try
        {
            await foreach (var batch in file.ReadAsync(ResumeLine, cancellationToken).ConfigureAwait(false))
            {
                // The batches of one entry are written in their order.
                while (_running.Count >= (batch.PartsBefore > 0 ? 1 : MaxRunning))
                    await EndOldestAsync().ConfigureAwait(false);
                var isSkipped = batch.PartsBefore > 0 && _skipsEntry;
                _running.Enqueue((batch, isSkipped ? Task.FromResult(Skip(batch)) : SendAsync(batch, cancellationToken)));
                progressed(batch.Position);
                while (_running.Sum(one => (long)one.Batch.Lines.Length) > LineReader.MaxLineBytes / 2)
                    await EndOldestAsync().ConfigureAwait(false);
            }

            await EndAllAsync().ConfigureAwait(false);
        }
        catch (ArgumentException)
        {
            // The silo may have found an error in an earlier line.
            await EndAllAsync().ConfigureAwait(false);
            throw;
        }
        finally
        {
            await Task.WhenAll(_running.Select(one => (Task)one.Reply)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static void Add(CountedEntries sum, CountedEntries? more)
    {
        if (sum.Count == 0 && more is not null)
            (sum.First, sum.FirstLine) = (more.First, more.FirstLine);
        sum.Count += more?.Count ?? 0;
    }

    private DataReply Skip(LineBatch batch) => new()
    {
        Import = new()
        {
            SkipsRest = batch.IsOpen,
            Existing = new()
            {
                Count = batch.Entries,
                FirstLine = ResumeLine,
                First = Last.Import.Existing?.First is { Length: > 0 } name ? name : "a large entry",
            },
        },
    };

    private Task<DataReply> SendAsync(LineBatch batch, CancellationToken cancellationToken)
    {
        var import = new ImportRequest(template)
        {
            Lines = batch.Lines,
            FirstLine = batch.FirstLine,
            PartsBefore = batch.PartsBefore,
            Copy = batch.PartsBefore > 0 ? Last.Import.Copy : 0,
            PartsDigest = batch.PartsBefore > 0 ? Last.Import.PartsDigest : Google.Protobuf.ByteString.Empty,
            Classes = { file.Summary.Classes.Select(pair => new ClassAlias { Name = pair.Name, Alias = pair.Alias }) },
        };
        DataRequest request = import.IfUnchanged ? new() { ImportUnchanged = import } : new() { Import = import };
        return PlannedKeys.AskAsync(client, request, Keys, cancellationToken);
    }

    private async Task EndAllAsync()
    {
        while (_running.Count > 0)
            await EndOldestAsync().ConfigureAwait(false);
    }

    private async Task EndOldestAsync()
    {
        var (batch, answer) = _running.Peek();
        Last = await answer.ConfigureAwait(false);
        _running.Dequeue();
        (ResumeLine, Entries, _skipsEntry) =
            (batch.ResumeLine, Entries + batch.Entries, template.Writes && Last.Import.SkipsRest);
        Add(Existing, Last.Import.Existing);
        if (Untyped.Count == 0)
            Advice = Last.Advice;
        Add(Untyped, Last.Import.Untyped);
        Add(Doubtful, Last.Import.Doubtful);
        Add(Ambiguous, Last.Import.Ambiguous);
        Add(WithoutHolders, Last.Import.WithoutHolders);
        Same += Last.Import.Same;
        foreach (var entry in Last.Import.Changed)
            Changed?.Invoke(entry);
        MayBeActive |= Last.MayBeActive;
        Groups.UnionWith(Last.Import.Groups);
    }
}
