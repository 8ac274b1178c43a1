using Microsoft.Extensions.DependencyInjection;
using Orleans.EventSourcing;
using Orleans.Hosting;
using Orleans.Providers;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Journals;

public sealed class StoredViewTests
{
    [Fact]
    public async Task An_activation_replays_only_the_events_after_a_snapshot_of_its_own_code_and_journal()
    {
        await using var cluster = await TestSilos.CreateAsync(1, silo => silo.AddRaftLogConsistencyProvider(LedgerGrain.ProviderName));
        var grain = cluster.Grains(0).GetGrain<ITotalGrain>("total");
        var group = cluster.Services(0).GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);
        var journal = new Journal(JournalTable.Header(LedgerGrain.ProviderName, grain.GetGrainId()), () => group);
        await grain.AddAsync(12);
        await Wait.UntilAsync("a snapshot", async () => await journal.ReadViewAsync() is not null);
        await grain.AddAsync(3);
        Assert.Equal((15, 15, 3), await ActivateAgainAsync());

        var stored = JournalView.Decode((await journal.ReadViewAsync())!.Value);
        await journal.WriteViewAsync(stored with { Count = 14, Builder = "other code" });
        Assert.Equal((15, 15, 15), await ActivateAgainAsync());

        // Other code of the same version has stored this one.
        await Wait.UntilAsync("a new snapshot", async () => JournalView.Decode((await journal.ReadViewAsync())!.Value).Count == 15);
        await journal.WriteViewAsync(stored with { Count = 15, Builder = $"{typeof(Total)} 1" });
        Assert.Equal((15, 15, 15), await ActivateAgainAsync());

        await grain.ClearAsync();
        await grain.AddAsync(2);
        await journal.WriteViewAsync(stored with { Count = 1 });
        Assert.Null(await journal.ReadViewAsync());
        Assert.Equal((2, 2, 2), await ActivateAgainAsync());

        async Task<(int Sum, int Version, int Replayed)> ActivateAgainAsync()
        {
            await grain.LeaveAsync();
            return await grain.LookAsync();
        }
    }
}

[GenerateSerializer, Alias("Orleans.Replication.Tests.Total"), StoredView(version: 1, Every = 10)]
public sealed class Total
{
    [Id(0)]
    public int Sum { get; set; }

    /// <summary>Not serialized, so it counts the events that were applied to this object.</summary>
    [field: NonSerialized]
    public int Replayed { get; set; }

    public void Apply(Booked booked) => (Sum, Replayed) = (Sum + booked.Amount, Replayed + 1);
}

public interface ITotalGrain : IGrainWithStringKey
{
    Task AddAsync(int events);

    Task<(int Sum, int Version, int Replayed)> LookAsync();

    Task ClearAsync();

    Task LeaveAsync();
}

[LogConsistencyProvider(ProviderName = LedgerGrain.ProviderName)]
public sealed class TotalGrain : JournaledGrain<Total, LedgerEvent>, ITotalGrain
{
    public Task AddAsync(int events)
    {
        RaiseEvents(Enumerable.Repeat(new Booked(1, ""), events));
        return ConfirmEvents();
    }

    public Task<(int Sum, int Version, int Replayed)> LookAsync() => Task.FromResult((State.Sum, Version, State.Replayed));

    public Task ClearAsync() => ClearLogAsync();

    public Task LeaveAsync()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }
}
