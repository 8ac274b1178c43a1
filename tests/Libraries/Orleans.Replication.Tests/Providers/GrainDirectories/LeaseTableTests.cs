using System.Net;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>Single rules of the activation lease, through the encoding of the table.</summary>
public sealed class LeaseTableTests
{
    private static readonly TimeSpan Length = TimeSpan.FromSeconds(10);
    private static readonly SiloAddress Holder = Silo(1);

    private readonly FakeTimeProvider _time = new();
    private readonly TableModel _table;

    public LeaseTableTests() => _table = new(new LeaseTable(_time));

    [Fact]
    public void An_ended_lease_is_never_granted_again_but_the_next_one_is()
    {
        Assert.True(Ask(LeaseWish.Acquire).IsGranted);
        Assert.False(Watch(seconds: 9).HasEnded);
        Assert.True(Watch(seconds: 1).HasEnded);

        Assert.False(Ask(LeaseWish.Renew).IsGranted);
        Assert.False(Ask(LeaseWish.Acquire).IsGranted);
        Assert.True(Ask(LeaseWish.Acquire, number: 1).IsGranted);
        Assert.False(Ask(LeaseWish.Acquire).IsGranted);
    }

    [Fact]
    public void A_late_request_does_not_shorten_a_longer_lease()
    {
        Ask(LeaseWish.Acquire, length: 3 * Length);
        Ask(LeaseWish.Acquire);

        Assert.False(Watch(seconds: 29).HasEnded);
        Assert.True(Watch(seconds: 1).HasEnded);
    }

    [Fact]
    public void A_dead_silo_keeps_the_rest_of_its_lease_and_gets_no_other()
    {
        Ask(LeaseWish.Acquire);
        Run(new(Silo(2), LeaseWish.Nothing, 0, Length, 0, [Holder]));

        Assert.False(Ask(LeaseWish.Renew).IsGranted);
        Assert.False(Watch(seconds: 9).HasEnded);
        Assert.True(Watch(seconds: 1).HasEnded);
        Assert.False(Ask(LeaseWish.Acquire, number: 1).IsGranted);
    }

    [Fact]
    public void Old_records_are_dropped_and_their_leases_stay_ended()
    {
        Ask(LeaseWish.Acquire);
        Watch(seconds: 10);
        for (var i = 0; i < LeaseKeeper.MaxEnded; i++)
            Run(new(Silo(10 + i), LeaseWish.Release, 0, Length, 0, []));

        Assert.Equal(LeaseKeeper.MaxEnded, _table.Dump().Count());
        Assert.False(Ask(LeaseWish.Renew).IsGranted);
    }

    [Fact]
    public void A_renewal_is_answered_without_the_records_that_the_silo_knows()
    {
        var seen = Ask(LeaseWish.Acquire).Records.Max(record => record.ChangedAt);

        Assert.Empty(Run(new(Holder, LeaseWish.Renew, 0, Length, seen, [])).Records);
    }

    [Fact]
    public void A_silo_without_a_record_counts_as_a_holder()
    {
        var other = new LeaseHolder(Silo(2), Length);
        for (var i = 0; i < 30; i++, _time.Advance(TimeSpan.FromSeconds(1)))
        {
            var request = other.Ask(TimeSpan.Zero, []);
            other.OnAnswer(request, Run(request), TimeSpan.Zero, TimeSpan.Zero);
        }

        Assert.False(other.HasEnded(Holder, 0));
    }

    private static SiloAddress Silo(int generation) => SiloAddress.New(IPAddress.Loopback, 11111, generation);

    private LeaseAnswer Run(LeaseRequest request) => LeaseTable.ToAnswer(_table.Run(LeaseTable.ToCommand(request)).Payload);

    private LeaseAnswer Ask(LeaseWish wish, long number = 0, TimeSpan? length = null) =>
        Run(new(Holder, wish, number, length ?? Length, 0, []));

    /// <summary>Another silo asks once a second. Returns the holder's record in the last answer.</summary>
    private LeaseRecord Watch(int seconds) => Enumerable.Range(0, seconds).Select(_ =>
    {
        _time.Advance(TimeSpan.FromSeconds(1));
        return Run(new(Silo(2), LeaseWish.Nothing, 0, Length, 0, [])).Records.Single(record => record.Silo.Equals(Holder));
    }).ToList()[^1];
}
