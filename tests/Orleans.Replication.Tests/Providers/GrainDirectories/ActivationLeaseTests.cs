using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Runtime.GrainDirectory;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>Three silos with the directory and a short lease.</summary>
public sealed class LeasedSilos() : TestSilos(3, LeaseLink.AddTo);

/// <summary>What the grains of the directory do when the lease of their silo lapses, or is lost (SAFETY 16).</summary>
public sealed class ActivationLeaseTests(LeasedSilos silos) : IClassFixture<LeasedSilos>, IAsyncLifetime
{
    private readonly LeaseLink[] _links = [.. silos.All.Select(silo => LeaseLink.Of(silo.Services))];

    public async ValueTask InitializeAsync() => await UntilAsync(
        "all silos have a lease, and know that of each other",
        () => _links.All(link => link.Lease.IsValid && !link.Lease.SilosWithoutLease.Any()));

    public ValueTask DisposeAsync()
    {
        Cut(false, 0, 1, 2);
        return default;
    }

    [Fact]
    public async Task During_a_lapse_calls_ticks_and_results_wait_and_then_the_same_activation_continues()
    {
        // Only the request of another silo can end a lease.
        await Task.WhenAll(_links[1].CutAsync(), _links[2].CutAsync());
        var (grain, token) = await LeaseLink.ActivateAsync(silos.Services(0));
        var trace = GrainTrace.Of(grain);
        await grain.StartTicksAsync();
        var running = grain.RunAsync();
        await UntilAsync("all have started", () => Count("run") > 0 && Count("timer") > 0 && Count("reminder") > 0);

        Cut(true, 0);
        await _links[0].WaitInLapseAsync();
        var (timers, reminders) = (Count("timer"), Count("reminder"));
        var waiting = grain.WhoAsync();
        trace.Finish.SetResult();
        await UntilAsync("the running call ends", () => Count("ran") > 0);
        await silos.Grains(0).GetGrain<IVaultGrain>("not in the directory").SetAsync(1);
        await _links[0].WaitInLapseAsync();
        Assert.Equal((1, timers, reminders), (Count("call"), Count("timer"), Count("reminder")));
        Assert.False(running.IsCompleted || waiting.IsCompleted);

        // No silo has reached the leader for the length of the lease. That outage ends no lease, even if another silo is back first.
        var request = new LeaseRequest(silos.Address(1), LeaseWish.Nothing, 0, LeaseHolder.MinLength, Seen: 0, Dead: []);
        var answer = await silos.Services(1).GetRequiredService<LeaseClient>().AskAsync(request, TestContext.Current.CancellationToken);
        Assert.False(answer.Records.Single(record => record.Silo.Equals(silos.Address(0))).HasEnded);

        Cut(false, 0);
        await running;
        Assert.Equal((silos.Address(0), token), await waiting);
        await UntilAsync("the ticks continue", () => Count("timer") > timers + 1 && Count("reminder") > reminders + 1);
        await grain.LeaveAsync();

        int Count(string what) => trace.Count(what, token);
    }

    [Fact]
    public async Task After_the_end_of_a_lease_other_silos_serve_the_grains_and_the_old_activations_are_deactivated()
    {
        var grains = await Task.WhenAll(Enumerable.Range(0, 12).Select(_ => LeaseLink.ActivateAsync(silos.Services(0))));
        var (first, oldToken) = grains[0];
        var (trace, lease) = (GrainTrace.Of(first), _links[0].Lease.Number);
        var running = first.RunAsync();
        await UntilAsync("the call runs", () => trace.Count("run", oldToken) > 0);

        // Now the other silo has the addresses in its cache.
        await Task.WhenAll(grains.Select(one => Through(1, one.Grain).WhoAsync()));
        Cut(true, 0);
        await _links[0].WaitInLapseAsync();
        var waiting = await LeaseLink.DeliverAsync(first);
        await UntilAsync("the cache is cleaned", () => !silos.Services(1).GetRequiredService<IGrainDirectoryCache>()
            .KeyValues.Any(entry => grains.Any(one => one.Grain.GetGrainId() == entry.ActivationAddress.GrainId)));
        await UntilAsync("the third silo knows it too", () => _links[2].Lease.HasEnded(silos.Address(0), lease));
        foreach (var (grain, token) in grains)
        {
            var now = await Through(1, grain).WhoAsync();
            Assert.NotEqual(silos.Address(0), now.Silo);
            Assert.True(now.Token > token);
        }

        trace.Finish.SetResult();
        Cut(false, 0);
        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(() => running);
        Assert.Contains(
            "did not start", (await Assert.ThrowsAsync<ReplicationUnavailableException>(() => waiting)).Message, StringComparison.Ordinal);
        await UntilAsync(
            "all old activations have ended", () => grains.All(one => GrainTrace.Of(one.Grain).Count("end", one.Token) == 1));
        Assert.Equal(2, trace.Count("call", oldToken));
        Assert.Equal(await Through(1, first).WhoAsync(), await first.WhoAsync());

        // The silo stays active, and its new activations count.
        var (again, newToken) = await LeaseLink.ActivateAsync(silos.Services(0));
        Assert.Equal((silos.Address(0), newToken), await Through(1, again).WhoAsync());
        Assert.Equal(
            SiloStatus.Active, silos.Services(1).GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatus(silos.Address(0)));
    }

    [Fact]
    public async Task After_the_end_of_a_lease_a_grain_that_no_other_silo_has_activated_finishes_its_calls()
    {
        var (grain, token) = await LeaseLink.ActivateAsync(silos.Services(0));
        var (trace, lease) = (GrainTrace.Of(grain), _links[0].Lease.Number);
        var running = grain.RunAsync();
        await UntilAsync("the call runs", () => trace.Count("run", token) > 0);
        Cut(true, 0);
        await UntilAsync("the lease has ended", () => _links[1].Lease.HasEnded(silos.Address(0), lease));
        var waiting = await LeaseLink.DeliverAsync(grain);
        await _links[0].WaitInLapseAsync();

        Cut(false, 0);

        Assert.Equal((silos.Address(0), token), await waiting);
        Assert.Equal(silos.Address(0), (await DirectoryOf(0).Lookup(grain.GetGrainId()))?.SiloAddress);
        trace.Finish.SetResult();
        await running;
        await UntilAsync("the activation has ended", () => trace.Count("end", token) == 1);
        Assert.True((await grain.WhoAsync()).Token > token);
    }

    [Fact]
    public async Task The_fencing_token_grows_after_a_deactivation_and_after_a_migration()
    {
        var (grain, first) = await LeaseLink.ActivateAsync(silos.Services(0));
        await grain.LeaveAsync();
        var second = await grain.WhoAsync();
        Assert.True(second.Token > first);

        var target = silos.All.First(silo => !silo.Address.Equals(second.Silo)).Address;
        RequestContext.Set(IPlacementDirector.PlacementHintKey, target);
        await Wait.UntilAsync("the grain has migrated", async () =>
        {
            await grain.MoveAsync();
            return (await grain.WhoAsync()).Silo.Equals(target);
        });
        Assert.True((await grain.WhoAsync()).Token > second.Token);
    }

    private static Task UntilAsync(string what, Func<bool> condition) => Wait.UntilAsync(what, () => Task.FromResult(condition()));

    private ILeasedGrain Through(int silo, ILeasedGrain grain) => silos.Grains(silo).GetGrain<ILeasedGrain>(grain.GetPrimaryKey());

    private IGrainDirectory DirectoryOf(int silo) =>
        silos.Services(silo).GetRequiredKeyedService<IGrainDirectory>(PreciousGrain.DirectoryName);

    private void Cut(bool isCut, params int[] cut) => Array.ForEach(cut, silo => _links[silo].IsCut = isCut);
}
