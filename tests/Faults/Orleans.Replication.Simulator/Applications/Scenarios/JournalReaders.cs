using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Runtime.GrainDirectory;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A journaled grain is active on two silos. One activation writes, and the other follows.</summary>
internal static class JournalReaders
{
    [Scenario]
    public static async Task A_long_replay_shows_only_whole_batches(Simulation sim)
    {
        var (writer, reader, _) = await StartAsync(sim);
        await CallAsync(writer, book => book.Post(new int[999]));
        await CallAsync(writer, book => book.Post([-5, 5]));
        await RequireVersionAsync(sim, reader, 1001);
        sim.Require(await CallAsync(reader, book => book.Halves()) == 0, "A turn has seen a debit without its credit.");
    }

    [Scenario]
    public static async Task The_events_after_a_cancelled_clear_are_stored(Simulation sim)
    {
        var (writer, reader, _) = await StartAsync(sim);
        await CallAsync(writer, book => book.Post([1, 2, 3]));
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(300);

        sim.Require(await CallAsync(writer, book => book.CancelClear(Ms(100))), "The clear was not cancelled.");
        var version = await CallAsync(writer, book => book.Post([4, 5]));

        sim.Require(version == 2, $"The journal has {version} events.");
        await RequireVersionAsync(sim, reader, 2);
    }

    [Scenario]
    public static async Task A_replay_that_waits_shows_only_whole_batches(Simulation sim)
    {
        var (writer, reader, decoder) = await StartAsync(sim);
        decoder.WaitsAt = 5;
        await CallAsync(writer, book => book.Post([0]));
        await CallAsync(writer, book => book.Post([-5, 5]));
        await RequireVersionAsync(sim, reader, 1);
        decoder.WaitsAt = null;
        await RequireVersionAsync(sim, reader, 3);
    }

    [Scenario]
    public static async Task An_activation_follows_after_a_lost_conditional_event(Simulation sim)
    {
        var (reader, decoder, bid) = await FallBehindAsync(sim);
        decoder.WaitsAt = null;
        sim.Require(!await bid, "The conditional event should have lost.");
        await RequireVersionAsync(sim, reader, 2);
    }

    [Scenario]
    public static async Task A_refresh_beside_a_lost_conditional_event_reads_the_journal(Simulation sim)
    {
        var (reader, decoder, bid) = await FallBehindAsync(sim);
        var refresh = CallAsync(reader, book => book.Refresh());
        await sim.Delay(Seconds(1));
        decoder.WaitsAt = null;
        sim.Require(!await bid, "The conditional event should have lost.");
        sim.Require(await refresh == 2, "RefreshNow has missed a confirmed event.");
    }

    /// <summary>While the reader replays the first event, it raises a conditional one, and the writer adds a second.</summary>
    private static async Task<(Node Reader, WaitingDecoder Decoder, Task<bool> Bid)> FallBehindAsync(Simulation sim)
    {
        var (writer, reader, decoder) = await StartAsync(sim);
        decoder.WaitsAt = 1;
        await CallAsync(writer, book => book.Post([1]));
        await sim.Delay(Seconds(1));
        var bid = CallAsync(reader, book => book.TryPost(3));
        await CallAsync(writer, book => book.Post([2]));
        await sim.Delay(Seconds(1));
        return (reader, decoder, bid);
    }

    private static async Task RequireVersionAsync(Simulation sim, Node node, int expected)
    {
        await sim.Delay(Seconds(20));
        var version = await CallAsync(node, book => book.Look());
        sim.Require(version == expected, $"The reader has version {version}, not {expected}.");
    }

    private static async Task<(Node Writer, Node Reader, WaitingDecoder Decoder)> StartAsync(Simulation sim)
    {
        var cluster = new Deployment(sim, Settings.Default(sim) with { Silos = 1, HasWorker = true, More = AddTo });
        await cluster.StartAsync();
        var reader = cluster.Nodes[0];
        await CallAsync(reader, book => book.Refresh());
        var decoder = await reader.CallAsync(services => Task.FromResult(services.GetRequiredService<WaitingDecoder>()));
        return (cluster.Nodes[1], reader, decoder);
    }

    private static void AddTo(ISiloBuilder silo)
    {
        silo.Services.AddSingleton(services => new WaitingDecoder(new(services.GetRequiredService<Serializer>())));
        silo.Services.AddOptions<RaftLogConsistencyOptions>("Default")
            .Configure<WaitingDecoder>((options, decoder) => options.GrainStorageSerializer = decoder);
        silo.Services.AddSingleton<IGrainDirectoryResolver>(services =>
            new SplitDirectory("cashbook", _ => services.GetRequiredService<ILocalSiloDetails>().SiloAddress, () => { }));
    }

    private static Task<T> CallAsync<T>(Node node, Func<ICashbook, Task<T>> call) =>
        node.CallAsync(services => call(services.GetRequiredService<IGrainFactory>().GetGrain<ICashbook>("book")));

    /// <summary>Fails for one event, as the lookup of a former name does while its group is unavailable.</summary>
    private sealed class WaitingDecoder(OrleansGrainStorageSerializer inner) : IGrainStorageSerializer
    {
        public int? WaitsAt { get; set; }

        public BinaryData Serialize<T>(T? input) => inner.Serialize(input);

        public T? Deserialize<T>(BinaryData input)
        {
            var value = inner.Deserialize<T>(input);
            return value is Added added && added.Number == WaitsAt
                ? throw new ReplicationUnavailableException("A planned failure.")
                : value;
        }
    }
}

internal interface ICashbook : IGrainWithStringKey
{
    Task<int> Post(int[] amounts);

    Task<bool> TryPost(int amount);

    /// <summary>Begins to clear the journal, and cancels that. Returns false if the clear has ended before.</summary>
    Task<bool> CancelClear(TimeSpan after);

    Task<int> Look();

    Task<int> Refresh();

    /// <summary>Returns how often the turn after a debit has seen a sum other than 0.</summary>
    Task<int> Halves();
}

[Reentrant, LogConsistencyProvider(ProviderName = "Default")]
internal sealed class CashbookGrain : JournaledGrain<Numbers, Added>, ICashbook
{
    private int _halves;

    public async Task<int> Post(int[] amounts)
    {
        RaiseEvents(Array.ConvertAll(amounts, amount => new Added(amount)));
        await ConfirmEvents();
        return Version;
    }

    public Task<bool> TryPost(int amount) => RaiseConditionalEvent(new Added(amount));

    public async Task<bool> CancelClear(TimeSpan after)
    {
        using var patience = new CancellationTokenSource(after);
        var clearing = ClearLogAsync(patience.Token);
        await clearing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        return clearing.IsCanceled;
    }

    public Task<int> Look() => Task.FromResult(Version);

    public async Task<int> Refresh()
    {
        await RefreshNow();
        return Version;
    }

    public Task<int> Halves() => Task.FromResult(_halves);

    protected override void TransitionState(Numbers state, Added @event)
    {
        state.All.Add(@event.Number);
        if (@event.Number < 0)
            GrainContext.Scheduler.QueueAction(() => _halves += State.All.Sum() == 0 ? 0 : 1);
    }
}
