using System.Diagnostics;
using Orleans.Storage;

namespace Orleans.Replication.Benchmarks.Archive;

/// <summary>Does the <see cref="Work"/> of a silo. A wrong result throws, which ends the process.</summary>
internal sealed class Requests(
    ArchivePlan plan, IGrainFactory grains, IStateIndexes indexes, IReplicationGroup group, IGrainStorageSerializer serializer)
{
    private const int WritingGrains = 200;
    private const int ItemsInFill = 1000;
    private const int ItemsInDrain = 100;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    private Task<double> _otherWrites = Task.FromResult(0.0);
    private volatile bool _isWriting;

    private IReplicatedQueue<string> Queue => group.GetQueue(new LogReference<string>(GrainId.Create("owner", "queue"), "queue"));

    public async Task<double> AnswerAsync(ArchiveRequest request)
    {
        switch (request.Work)
        {
            case Work.EndOtherWrites:
                _isWriting = false;
                return await _otherWrites;
            case Work.CountSelections:
                return Declarations.Selections;
            case Work.SendMessages:
                return await SendMessagesAsync(request.Count);
            default:
                await RunAsync(request);
                return 0;
        }
    }

    private static void Require(long found, long expected)
    {
        if (found != expected)
            throw new InvalidOperationException($"Found {found} instead of {expected}.");
    }

    /// <summary>Repeats a query while its index is being built, or until its answer is true.</summary>
    private static async Task AwaitAsync(Func<Task<bool>> query)
    {
        while (true)
        {
            try
            {
                if (await query())
                    return;
            }
            catch (ReplicationUnavailableException)
            {
                // The index is not ready yet.
            }

            await Task.Delay(PollInterval);
        }
    }

    private IDocumentGrain GrainOf(WriteKind kind, string key) => grains.GetGrain<IDocumentGrain>(GrainId.Create($"{kind}", key));

    private Task RunAsync(ArchiveRequest request) => request.Work switch
    {
        Work.FirstCall => GrainOf(WriteKind.Plain, $"{Guid.NewGuid()}").Change(changesEmail: false),
        Work.WriteLines => File.WriteAllLinesAsync(plan.LinesFile, Enumerable.Range(0, request.Count).Select(LineOf)),
        Work.BeginOtherWrites => BeginOtherWritesAsync(),
        Work.AwaitIndexes => AwaitAsync(() => QueryIndexesAsync(request.Count)),
        Work.AwaitConversion => AwaitAsync(async () => (await indexes.QueryAsync(Declarations.Conversion.Waiting, new() { Limit = 1 })).Hits is []),
        Work.FillQueue => FillQueueAsync(request.Count),
        Work.DrainQueue => DrainQueueAsync(request.Count),
        Work.Write => WriteAsync(request.Kind, request.Count),
        _ => throw new ArgumentOutOfRangeException(nameof(request)),
    };

    private string LineOf(int number)
    {
        var value = serializer.Serialize(Document.Of(number));
        return $$"""{"grain":"{{ArchivePlan.DocumentType}}/{{number}}","name":"{{Declarations.State}}","value":{{value}}}""";
    }

    private async Task<bool> QueryIndexesAsync(int states)
    {
        var last = Document.Of(states - 1);
        Require(await indexes.FindAsync(Declarations.ByEmail, last.Email).CountAsync(), 1);
        Require(await indexes.FindAsync(Declarations.ByCustomer, (last.Customer, last.Changes)).Take(1).CountAsync(), 1);
        return true;
    }

    private async Task FillQueueAsync(int items)
    {
        var batch = Enumerable.Repeat(new string('x', 100), ItemsInFill).ToList();
        for (var done = 0; done < items; done += ItemsInFill)
            await Queue.EnqueueManyAsync(batch);
    }

    private async Task DrainQueueAsync(int items)
    {
        for (var done = 0; done < items; done += ItemsInDrain)
            Require((await Queue.DequeueManyAsync(ItemsInDrain)).Count, ItemsInDrain);
    }

    private Task WriteAsync(WriteKind kind, int writes) => Task.WhenAll(Enumerable.Range(0, WritingGrains).Select(async number =>
    {
        for (var done = 0; done < writes / WritingGrains; done++)
            await GrainOf(kind, $"{number}").Change(changesEmail: kind != WriteKind.SameUniqueKey);
    }));

    private async Task<double> SendMessagesAsync(int count)
    {
        List<double> delays = [];
        for (var number = 0; number < count; number++)
        {
            var grain = GrainOf(WriteKind.FalseCondition, $"{number}");
            await grain.Post();
            double? delay;
            do
            {
                await Task.Delay(20);
                delay = await grain.GetDelay();
            }
            while (delay is null);
            delays.Add(delay.Value);
        }

        return delays.Order().ElementAt(count / 2);
    }

    private Task BeginOtherWritesAsync()
    {
        _isWriting = true;
        _otherWrites = Task.Factory.StartNew(WriteOthers, default, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        return Task.CompletedTask;
    }

    /// <summary>Has a thread of its own, so that a busy thread pool delays the writes, and not their clocks.</summary>
    private double WriteOthers()
    {
        var began = Stopwatch.GetTimestamp();
        List<Task<double>> writes = [];
        var uncounted = 0;
        while (_isWriting || writes.Count == uncounted)
        {
            writes.Add(TimeWriteAsync(writes.Count % WritingGrains));
            if (Stopwatch.GetElapsedTime(began).TotalSeconds < ArchivePlan.WarmUpSeconds)
                uncounted++;
            Thread.Sleep(10);
        }

        var times = Task.WhenAll(writes).GetAwaiter().GetResult()[uncounted..];
        return times.Order().ElementAt(times.Length * 99 / 100);
    }

    private async Task<double> TimeWriteAsync(int number)
    {
        var began = Stopwatch.GetTimestamp();
        await GrainOf(WriteKind.Plain, $"{number}").Change(changesEmail: false);
        return Stopwatch.GetElapsedTime(began).TotalMilliseconds;
    }
}
