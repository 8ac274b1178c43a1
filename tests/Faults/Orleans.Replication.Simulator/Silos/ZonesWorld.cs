using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Sites;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Up to twelve silos in three zones of any size, sometimes with a standby. Each zone is lost in turn, for a moment or for
/// longer than the grace period. Before each loss, the votes must have spread, and the planners must have come to rest.
/// </summary>
internal sealed class ZonesWorld
{
    private const string Spread = "votes spread over the zones, and the planners come to rest";

    private readonly Simulation _sim;
    private readonly SiloCluster _cluster;
    private readonly Faults _faults;
    private readonly List<Silo> _silos;
    private readonly Silo? _standby;
    private readonly string[] _zones = ["a", "b", "c"];

    private ZonesWorld(Simulation sim)
    {
        var (count, hasStandby) = (sim.Dice.Next(3, sim.Pick(7, 13)), sim.Chance(0.3));

        // Five votes survive the loss of a zone only as 2, 2 and 1.
        var most = count >= 5 && sim.Chance(0.3) ? 5 : 3;
        var layout = new SiloLayout
        {
            Silos = count + (hasStandby ? 1 : 0),
            Voters = sim.Pick(3, most),
            Replicas = sim.Pick(3, most),
            Shards = sim.Pick(1, 2, 4, 6),
            HasFurtherGroup = sim.Chance(0.2),
            GracePeriod = Seconds(10),
        };
        (_sim, _cluster) = (sim, new(sim, layout));
        (_silos, _standby) = ([.. _cluster.Silos.Take(count)], hasStandby ? _cluster.Silos[^1] : null);
        _faults = new(sim, _cluster.Silos);
        foreach (var (i, silo) in _cluster.Silos.Index())
            silo.Site = new(i < most ? _zones[i % 3] : sim.Pick(_zones), IsStandby: silo == _standby);
        sim.Description = $"zones {string.Concat(_silos.Select(silo => silo.Site.Zone))}{(hasStandby ? " and a standby" : "")}, "
            + $"{layout.Voters} voters, {layout.Shards} shards with {layout.Replicas} replicas";
    }

    private IEnumerable<string> Groups => _cluster.Histories.Keys;

    [World("zones", share: 1)]
    public static Task RunAsync(Simulation sim) => new ZonesWorld(sim).RunAsync();

    private async Task RunAsync()
    {
        new Conditions(Ms(_sim.Between(0.2, 30)), Ms(_sim.Between(0.3, 20)), Megabits: 1000, Lateness: 0).Apply(_sim);
        _sim.Network.FailsFast = _sim.Chance(0.5);
        foreach (var silo in _cluster.Silos)
            _sim.Scheduler.After(Seconds(_sim.Between(0.01, 10)), _sim.Scheduler.Outside, () => _cluster.Start([silo]));
        _sim.Spawn(CallAsync);
        await RequireRestAsync();
        _sim.Dice.Shuffle(_zones);
        foreach (var zone in _zones)
        {
            await LoseAsync(zone);
            if (_sim.Chance(0.4))
                await DisturbAsync();
            await RequireRestAsync();
        }

        await _cluster.RequireServedAsync(_silos);
    }

    private async Task LoseAsync(string zone)
    {
        var lost = _cluster.Silos.Where(silo => silo.Site.Zone == zone).ToList();
        var (how, lose) = _sim.Pick<(string, Action<Silo>)>(
            ("power", silo => silo.Machine.LosePower()), ("disks", silo => silo.Wipe(_sim.Chance(0.3))), ("network", CutFromOtherZones));
        _sim.Note($"zone {zone} loses its {how}");
        _sim.Count("lost zones");
        lost.ForEach(lose);
        await _cluster.RequireServedAsync([.. _silos.Except(lost)]);
        await _sim.Delay(_cluster.Layout.GracePeriod * _sim.Pick(0, 1 + _sim.Dice.NextDouble()));
        _faults.Heal(_cluster.Silos);
    }

    private void CutFromOtherZones(Silo silo)
    {
        foreach (var other in _cluster.Silos.Where(other => other.Site.Zone != silo.Site.Zone))
            _sim.Network[silo.Machine, other.Machine].Fault = _sim.Network[other.Machine, silo.Machine].Fault = LinkFault.Cut;
    }

    /// <summary>Takes a leader out while the votes return.</summary>
    private async Task DisturbAsync()
    {
        await _sim.Delay(Seconds(_sim.Between(1, 6)));
        _faults.TakeOut(_cluster.LeaderOf(_sim.Pick([.. Groups])) ?? _sim.Pick(_silos));
        await _sim.Delay(Seconds(_sim.Between(1, 6)));
        _faults.Heal(_cluster.Silos);
    }

    private async Task CallAsync()
    {
        for (; ; await _sim.Delay(Ms(400)))
        {
            if (_sim.Pick(_silos).Client(_sim.Pick([.. Groups])) is { } client)
                _sim.Spawn(() => _sim.Chance(0.7) ? client.WriteAsync() : client.ReadAsync());
            if (Groups.FirstOrDefault(group => VotersOf(group).Contains(_standby?.PeerId)) is { } voting)
                _sim.Fail(Spread, $"The standby votes in {voting}.");
        }
    }

    /// <summary>Waits until all is in order, and no vote has moved for longer than any pause of a planner.</summary>
    private async Task RequireRestAsync()
    {
        var (end, votes, since) = (_sim.Now + _cluster.Bound, "", _sim.Now);
        for (; _sim.Now - since < Seconds(7); await _sim.Delay(Ms(500)))
        {
            var (problem, now) = (FindProblem(), string.Concat(Groups.SelectMany(VotersOf)));
            if (problem is not null || now != votes)
                (votes, since) = (now, _sim.Now);
            if (_sim.Now > end)
                _sim.Fail(Spread, problem ?? "The votes keep moving.");
        }

        foreach (var silo in _silos.Where(silo => silo.CanBackUp))
        {
            if (await silo.CallAsync(services => Task.FromResult(services.GetRequiredService<SiteAlarms>().Zones)) is { } alarm)
                _sim.Fail(Spread, $"{silo} has a false alarm: {alarm}");
        }
    }

    private string? FindProblem()
    {
        if (_silos.Find(silo => !silo.Read(ReplicationGroups.Default, _ => true)) is { } outside)
            return $"{outside} is not a member.";
        foreach (var group in Groups)
        {
            var (voters, wanted) = (VotersOf(group), SiloCluster.IsShard(group) ? _cluster.Layout.Replicas : _cluster.Layout.Voters);
            var zones = _silos.Where(silo => voters.Contains(silo.PeerId) && silo.Read(group, _ => true))
                .Select(silo => silo.Site.Zone!).ToList();
            if (voters.Count != wanted || zones.Count != wanted || zones.CountBy(zone => zone).Any(zone => zone.Value > wanted / 2))
                return $"{group} has {voters.Count} voters, and those that serve are in the zones {string.Concat(zones)}.";
            if (_standby?.Read(group, replica => replica.GetStatus().Leader is not null) == false)
                return $"The standby does not follow {group}.";
        }

        return _silos.GroupBy(silo => silo.Site.Zone, silo => Groups.Count(group => silo.Find(group) is not null))
            .FirstOrDefault(loads => loads.Max() - loads.Min() > 1) is { } uneven ? $"Zone {uneven.Key} is not balanced." : null;
    }

    private List<string?> VotersOf(string group) =>
    [
        .. _cluster.LeaderOf(group)?.Read(group, replica => replica.LedMembers)?.Where(member => member.Role == RaftMemberRole.Voter)
            .Select(member => member.Id) ?? [],
    ];
}
