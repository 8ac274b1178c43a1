using Orleans.EventSourcing;
using Orleans.Hosting;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.Journals;

public sealed class RaisedEventTests
{
    [Fact]
    public async Task The_view_has_an_event_as_it_was_raised_and_stored()
    {
        await using var cluster = await TestSilos.CreateAsync(1, silo => silo.AddRaftLogConsistencyProviderAsDefault());

        Assert.Equal(3, await cluster.Grains(0).GetGrain<IReusingGrain>("1").BookOneAndTwoAsync());
    }
}

public interface IReusingGrain : IGrainWithStringKey
{
    Task<int> BookOneAndTwoAsync();
}

/// <summary>Uses one object for two events.</summary>
public sealed class ReusingGrain : JournaledGrain<Ledger, Vault>, IReusingGrain
{
    public async Task<int> BookOneAndTwoAsync()
    {
        var booked = new Vault { Amount = 1 };
        RaiseEvent(booked);
        booked.Amount = 2;
        RaiseEvent(booked);
        await ConfirmEvents();
        return State.Sum;
    }

    protected override void TransitionState(Ledger state, Vault @event) => state.Sum += @event.Amount;
}
