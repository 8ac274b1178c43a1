using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Tests.Support;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Tests.Grains;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>What a client does when a silo does not answer as it should: real silos, and peers that fail in one way each. Each test has a state of its own.</summary>
[Trait("Takes", "medium")]
public sealed class RemoteFailoverTests(AccessCluster cluster) : IClassFixture<AccessCluster>
{
    private static int _lastGrain;

    private readonly StateReference<Basket> _a = new(GrainId.Create("failover", $"{Interlocked.Increment(ref _lastGrain)}"), "basket");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_client_that_knows_one_silo_continues_on_another_when_it_stops_and_its_watch_misses_no_change()
    {
        var group = await cluster.ConnectAsync(0);
        var state = group.GetState(_a);
        Assert.Equal(1, await state.ApplyAsync(new Add(1), Cancelled));
        var seen = new List<long>();
        var watching = WatchAsync();
        await Eventually.HoldsAsync(() => seen.Count > 0, "the watch has returned the first change");
        var version = (await state.ReadVersionedAsync(cancellationToken: Cancelled)).Version;
        await cluster.Silos.StopAsync(0);
        try
        {
            for (var total = 2; total <= 20; total++)
                version = await WriteAsync(total);
            Assert.Equal(20, (await state.ReadAsync(cancellationToken: Cancelled)).Total);
            await watching.WaitAsync(TimeSpan.FromSeconds(60), Cancelled);
            Assert.Equal(seen.Order(), seen);
            Assert.Equal(20, seen[^1]);
        }
        finally
        {
            await cluster.Silos.StartAsync(0);
        }

        // A client that has not heard yet that the connection has ended sends one write into it, and cannot know what became of it: under the condition that nothing else was written it may be made again.
        async Task<long> WriteAsync(int total)
        {
            while (true)
            {
                try
                {
                    return await state.WriteAsync(new Basket { Total = total }, version, Cancelled);
                }
                catch (ReplicationOutcomeUnknownException)
                {
                }
                catch (VersionMismatchException)
                {
                    var read = await state.ReadVersionedAsync(cancellationToken: Cancelled);
                    Assert.Equal(total, read.Value.Total);
                    return read.Version;
                }
            }
        }

        async Task WatchAsync()
        {
            await foreach (var change in state.WatchAsync(0, Cancelled))
            {
                seen.Add(change.Value.Total);
                if (change.Value.Total == 20)
                    return;
            }
        }
    }

    [Fact]
    public async Task Without_a_session_a_write_whose_answer_is_lost_is_not_repeated_and_its_outcome_is_unknown()
    {
        await using var losing = await FakeMember.LosingAsync();
        var state = await StateAsync(losing);
        var error = await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(async () => await state.ApplyAsync(new Add(1), Cancelled));
        Assert.Contains(losing.Address.Split('/')[^1], error.Message, StringComparison.Ordinal);
        Assert.Equal(1, losing.Taken);
        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(async () => await state.WriteAsync(new Basket(), expectedVersion: 0, Cancelled));
        Assert.Equal(2, losing.Taken);
    }

    [Fact]
    public async Task A_read_whose_answer_is_lost_is_repeated_on_another_silo()
    {
        await using var losing = await FakeMember.LosingAsync();
        var state = await StateAsync(losing, withSilo: true);
        while (losing.Taken == 0)
        {
            Assert.Equal(0, (await state.ReadAsync(cancellationToken: Cancelled)).Total);
            state = await StateAsync(losing, withSilo: true); // A client that has not asked yet asks first whom it chooses.
        }
    }

    [Fact]
    public async Task A_hanging_silo_does_not_use_up_the_whole_timeout_of_a_read()
    {
        await using var hanging = await FakeMember.HangingAsync();
        while (hanging.Taken == 0)
        {
            var state = await StateAsync(hanging, withSilo: true, timeout: TimeSpan.FromSeconds(15));
            Assert.Equal(0, (await state.ReadAsync(cancellationToken: Cancelled)).Total);
        }
    }

    [Fact]
    public async Task The_outcome_of_a_write_on_a_hanging_silo_is_unknown()
    {
        await using var hanging = await FakeMember.HangingAsync();
        var state = await StateAsync(hanging, timeout: TimeSpan.FromSeconds(5));
        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(async () => await state.ApplyAsync(new Add(1), Cancelled));
        Assert.Equal(1, hanging.Taken);
    }

    [Fact]
    public async Task A_write_whose_silo_falls_silent_is_made_once_by_another_silo()
    {
        await using var link = Link();
        var state = await StateBehindAsync(link);
        link.Back.Fault = LinkFault.Hold;
        Assert.Equal(2, await state.ApplyAsync(new Add(1), Cancelled).AsTask().WaitAsync(TimeSpan.FromSeconds(15), Cancelled));
        Assert.Equal(2, (await state.ReadAsync(cancellationToken: Cancelled)).Total);
    }

    [Fact]
    public async Task A_write_whose_connection_is_lost_after_the_commit_returns_its_first_result()
    {
        await using var link = Link();
        var state = await StateBehindAsync(link, silence: TimeSpan.FromMinutes(1));
        var direct = (await cluster.ConnectAsync(1)).GetState(_a);
        link.Back.Fault = LinkFault.Drop;
        var write = state.ApplyAsync(new Add(1), Cancelled).AsTask();
        await Silos.Wait.UntilAsync("the write is committed", async () => (await direct.ReadAsync(cancellationToken: Cancelled)).Total == 2);
        Assert.Equal(12, await direct.ApplyAsync(new Add(10), Cancelled));
        link.Cut();
        link.Back.Fault = LinkFault.None;
        Assert.Equal(2, await write);
        Assert.Equal(12, (await direct.ReadAsync(cancellationToken: Cancelled)).Total);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_transfer_that_takes_longer_than_the_request_timeout_succeeds()
    {
        await using var slow = await FakeMember.StartAsync(async (_, stream, cancellationToken) =>
        {
            var response = new AccessResponse { Propose = new ProposeReply { Payload = ByteString.CopyFrom(new byte[8_000]) } };
            foreach (var part in RpcStream.Frame(response).Chunk(100))
            {
                await stream.Output.WriteAsync(part, cancellationToken);
                await Task.Delay(60, cancellationToken);
            }
        });
        await using var client = GroupDoor.Connect(TimeSpan.FromSeconds(4), slow.Address);
        Assert.Equal(8_000, (await client.ProposeAsync("default", new ProposeRequest(), Cancelled)).Propose.Payload.Length);
    }

    [Theory]
    [InlineData(false, (int)FailureKind.SessionEnded, null)]
    [InlineData(false, (int)FailureKind.Repeatable, null)]
    [InlineData(true, (int)FailureKind.Unavailable, null)]
    [InlineData(true, (int)FailureKind.SessionEnded, typeof(ReplicationOutcomeUnknownException))]
    [InlineData(true, (int)FailureKind.DiskFull, typeof(ReplicationOutcomeUnknownException))]
    [InlineData(true, (int)FailureKind.Rejected, typeof(OperationRejectedException))]
    public async Task A_write_in_doubt_keeps_its_number_and_is_never_reported_as_not_written(bool isLostFirst, int kind, Type? expected)
    {
        var numbers = new List<ulong>();
        await using var fake = await FakeMember.StartAsync(async (request, stream, cancellationToken) =>
        {
            numbers.Add(request.Propose.Number.Sequence);
            var turn = numbers.Count - (isLostFirst ? 1 : 0);
            if (turn == 0)
                stream.Reset();
            else if (turn == 1)
                await FakeMember.SendAsync(stream, new() { Failure = new() { Kind = (FailureKind)kind } }, cancellationToken);
            else
                await FakeMember.SendAsync(stream, new() { Propose = new() }, cancellationToken);
        });
        fake.Session = 7;
        await using var client = GroupDoor.Connect(null, fake.Address);
        var error = await Xunit.Record.ExceptionAsync(async () => await client.ProposeAsync("default", new ProposeRequest(), Cancelled));
        Assert.Equal(expected, error?.GetType());
        Assert.Equal(!isLostFirst && kind == (int)FailureKind.SessionEnded ? 2 : 1, numbers.Distinct().Count());
    }

    [Theory]
    [InlineData((int)FailureKind.Unavailable)]
    [InlineData((int)FailureKind.Busy)]
    [InlineData((int)FailureKind.NoGroup)]
    [InlineData((int)FailureKind.NotAllowed)]
    [Trait("Takes", "long")]
    public async Task A_write_that_one_silo_refuses_before_proposing_it_is_made_once_by_another_silo(int kind)
    {
        await using var refusing = await FakeMember.RefusingAsync((FailureKind)kind);
        for (var total = 1; refusing.Taken == 0 || total < 3; total++)
            Assert.Equal(total, await (await StateAsync(refusing, withSilo: true)).ApplyAsync(new Add(1), Cancelled));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_write_to_a_peer_without_the_protocol_is_made_once_by_another_silo()
    {
        await using var deaf = await FakeMember.StartAsync(answer: null);
        for (var total = 1; total < 6; total++)
            Assert.Equal(total, await (await StateAsync(deaf, withSilo: true)).ApplyAsync(new Add(1), Cancelled));
    }

    [Theory]
    [InlineData((int)FailureKind.Unavailable, typeof(ReplicationUnavailableException))]
    [InlineData((int)FailureKind.Busy, typeof(ReplicationBusyException))]
    [InlineData((int)FailureKind.OutcomeUnknown, typeof(ReplicationOutcomeUnknownException))]
    [InlineData((int)FailureKind.Unreadable, typeof(ReplicationConfigurationException))]
    [InlineData((int)FailureKind.Invalid, typeof(ArgumentException))]
    [InlineData(99, typeof(ReplicationOutcomeUnknownException))]
    public async Task The_error_reports_whether_a_write_happened_when_all_silos_refuse_it(int kind, Type expected)
    {
        await using var refusing = await FakeMember.RefusingAsync((FailureKind)kind);
        var services = await cluster.ConnectAsync(
            options => (options.Seeds, options.SilenceTimeout) = ([refusing.Address], TimeSpan.FromMinutes(1)),
            new OnlyPauses(),
            notesMembers: false);
        var state = services.GetRequiredService<IReplicationGroup>().GetState(_a);

        // A write that may replace a record would first read it, because the client cannot get the contracts.
        var error = await Assert.ThrowsAnyAsync<Exception>(async () => await state.WriteAsync(new Basket(), expectedVersion: 0, Cancelled));
        Assert.IsType(expected, error);
        Assert.Contains($"{(FailureKind)kind}, it says.", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_error_keeps_a_refusal_when_the_time_limit_ends_the_next_attempt()
    {
        var time = new OnlyPauses();
        var busy = new AccessResponse { Failure = new Failure { Kind = FailureKind.Busy, Message = "Busy, it says." } };
        await using var fake = await FakeMember.StartAsync((_, stream, cancellationToken) =>
        {
            // The rest of the call's time is then shorter than the limit of an attempt, and longer than any pause.
            if (time.GetUtcNow() - time.Start < TimeSpan.FromSeconds(7))
                return FakeMember.SendAsync(stream, busy, cancellationToken);
            time.Advance(TimeSpan.FromHours(1));
            return Task.Delay(Timeout.InfiniteTimeSpan, cancellationToken);
        });
        var services = await cluster.ConnectAsync(
            options =>
            {
                options.Seeds = [fake.Address];
                (options.RequestTimeout, options.SilenceTimeout) = (TimeSpan.FromSeconds(9), TimeSpan.FromMinutes(1));
            },
            time,
            notesMembers: false);
        var state = services.GetRequiredService<IReplicationGroup>().GetState(_a);

        var error = await Assert.ThrowsAsync<ReplicationBusyException>(async () => await state.ReadAsync(cancellationToken: Cancelled));

        Assert.Contains("Busy, it says.", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Nothing_is_written_when_no_silo_answers()
    {
        using var nobody = PeerIdentity.Generate();
        var services = await cluster.ConnectAsync(options =>
        {
            options.Seeds = [$"/ip4/127.0.0.1/tcp/1/p2p/{nobody.PeerId}"];
            options.RequestTimeout = TimeSpan.FromSeconds(1);
        });
        var state = services.GetRequiredService<IReplicationGroup>().GetState(_a);
        var error = await Assert.ThrowsAsync<ReplicationUnavailableException>(async () => await state.WriteAsync(new Basket(), null, Cancelled));
        Assert.Contains(nobody.PeerId.ToString(), error.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<ReplicationUnavailableException>(async () => await state.ReadAsync(cancellationToken: Cancelled));
        await Assert.ThrowsAsync<ReplicationUnavailableException>(async () =>
        {
            await foreach (var _ in state.WatchAsync(0, Cancelled))
                continue;
        });
    }

    private FaultProxy Link() => FaultProxy.Start(Multiaddr.Parse(cluster.Silos.Peer(0)).WithoutPeerId()!);

    /// <summary>The state of a client that has made one write through a link to the first silo.</summary>
    private async Task<IReplicatedState<Basket>> StateBehindAsync(FaultProxy link, TimeSpan? silence = null)
    {
        var services = await cluster.ConnectAsync(options =>
        {
            options.Seeds = [link.Address.WithPeerId(Multiaddr.Parse(cluster.Silos.Peer(0)).PeerId!.Value).ToString()];
            options.RequestTimeout = TimeSpan.FromMinutes(5);
            options.SilenceTimeout = silence ?? TimeSpan.FromMilliseconds(500);
        });
        var state = services.GetRequiredService<IReplicationGroup>().GetState(_a);
        Assert.Equal(1, await state.ApplyAsync(new Add(1), Cancelled));
        return state;
    }

    private async Task<IReplicatedState<Basket>> StateAsync(FakeMember fake, bool withSilo = false, TimeSpan? timeout = null)
    {
        var services = await cluster.ConnectAsync(options =>
        {
            options.Seeds = withSilo ? [fake.Address, cluster.Silos.Peer(1)] : [fake.Address];
            options.RequestTimeout = timeout ?? options.RequestTimeout;
        }, notesMembers: false);
        return services.GetRequiredService<IReplicationGroup>().GetState(_a);
    }

    /// <summary>Time passes only in the pauses between attempts. So a slow machine cannot use up the time limit in an attempt.</summary>
    /// <remarks>The client must send no other request. Its pauses would use up the time of a write that is under way.</remarks>
    private sealed class OnlyPauses : FakeTimeProvider
    {
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var timer = base.CreateTimer(callback, state, dueTime, period);
            if (state is Task)
                Advance(dueTime);
            return timer;
        }
    }
}
