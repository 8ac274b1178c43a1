using System.Net;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Tests.Groups;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>What a silo that starts does with the rows of its earlier incarnations in the membership table.</summary>
public sealed class EarlierIncarnationTests(GroupOfOne group) : IClassFixture<GroupOfOne>
{
    private readonly string _cluster = $"cluster-{Guid.NewGuid():N}";

    [Fact]
    public async Task Killed_silos_that_restart_at_the_same_time_find_no_earlier_incarnation_active()
    {
        const int Silos = 8;
        for (var i = 0; i < Silos; i++)
            await InsertAsync(Silo(i, generation: 1), SiloStatus.Active);

        await Task.WhenAll(Enumerable.Range(0, Silos).Select(i => InitializeAsync(Silo(i, generation: 2))));

        var rows = (await Table().ReadAllAsync()).Members.Select(row => row.Item1).ToArray();
        Assert.Equal(Silos, rows.Length);
        Assert.All(rows, row => Assert.Equal(SiloStatus.Dead, row.Status));
        Assert.All(rows, row => Assert.Equal(SiloAddress.New(row.SiloAddress.Endpoint, 2), Assert.Single(row.SuspectTimes ?? []).Item1));
    }

    [Theory]
    [InlineData(SiloStatus.Joining)]
    [InlineData(SiloStatus.Active)]
    [InlineData(SiloStatus.ShuttingDown)]
    public async Task A_silo_that_starts_at_another_address_declares_only_its_own_earlier_incarnation_dead(SiloStatus status)
    {
        var (before, other, now) = (Silo(1, generation: 1), Silo(2, generation: 1), Silo(3, generation: 2));
        await InsertAsync(before, status, peer: "a");
        await InsertAsync(other, status, peer: "b");

        await InitializeAsync(now, peer: "a");

        var table = await Table().ReadAllAsync();
        Assert.Equal((SiloStatus.Dead, status), (table.TryGet(before)!.Item1.Status, table.TryGet(other)!.Item1.Status));
    }

    [Theory]
    [InlineData(1, 3, SiloStatus.Active)] // A newer incarnation: the runtime stops this silo.
    [InlineData(2, 1, SiloStatus.Active)]
    [InlineData(1, 2, SiloStatus.Active)]
    [InlineData(1, 1, SiloStatus.Dead)]
    public async Task Other_rows_are_not_changed(int silo, int generation, SiloStatus status)
    {
        await InsertAsync(Silo(silo, generation), status);
        var before = await Table().ReadAllAsync();
        await InitializeAsync(Silo(1, generation: 2));
        Assert.Equal(before.ToString(), (await Table().ReadAllAsync()).ToString());
    }

    private static SiloAddress Silo(int number, int generation) => SiloAddress.New(IPAddress.Loopback, 11111 + number, generation);

    private RaftMembershipTable Table(SiloAddress? self = null, string? peer = null) => group.Member.CreateMembershipTable(_cluster, self: self, peer: peer);

    private Task InitializeAsync(SiloAddress self, string? peer = null) => Table(self, peer).InitializeMembershipTableAsync(true, TestContext.Current.CancellationToken);

    private async Task InsertAsync(SiloAddress silo, SiloStatus status, string? peer = null)
    {
        var entry = new MembershipEntry { SiloAddress = silo, Status = status, SiloName = "silo", HostName = "host" };
        Assert.True(await Table(peer: peer).InsertRowAsync(entry, (await Table().ReadAllAsync()).Version.Next()));
    }
}
