using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Wire;

/// <summary>Tests which peers can communicate with a member (SAFETY 13). Uses a real member.</summary>
public sealed class HandshakeTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);

    private static readonly Hello Good = new() { Version = WireVersion.Current, Cluster = "test", Sender = "member-2" };

    public static TheoryData<string, string> Refusals => new()
    {
        { "cluster", "this is cluster 'test', not 'other'" },
        { "sender", "the transport has authenticated 'member-2', not 'member-3'" },
        { "version", "the peer uses protocol version 1, but this member supports only version 2" },
        { "stranger", "'stranger' is not a member of group 'default' here" },
    };

    [Theory]
    [MemberData(nameof(Refusals))]
    [Trait("Takes", "long")]
    public async Task An_invalid_Hello_is_refused_with_the_reason(string wrong, string reason)
    {
        await using var cluster = new TestCluster(3);
        await cluster.Members[0].StartAsync();
        foreach (var protocol in (string[])["raft", "group"])
        {
            await using var connection = await DialAsync(cluster, wrong == "stranger" ? "stranger" : "member-2", protocol);
            var messages = await GreetAsync(connection, Wrong(wrong), Status(1));
            Assert.Equal(reason, (await ReadAsync(messages)).Refused);
            Assert.True(await IsClosedAsync(messages));
        }
    }

    [Theory]
    [InlineData("raft")]
    [InlineData("group")]
    [Trait("Takes", "long")]
    public async Task A_connection_without_a_Hello_is_closed(string protocol)
    {
        await using var cluster = new TestCluster(3);
        await cluster.Members[0].StartAsync();
        await using var silent = await DialAsync(cluster, "member-2", protocol);
        await using var garbled = await DialAsync(cluster, "member-3", protocol);
        await garbled.Transport.Output.WriteAsync("GET / HTTP/1.1\r\n\r\n"u8.ToArray());
        Assert.True(await IsClosedAsync(new MessageStream(garbled.Transport, 1 << 20)));
        Assert.True(await IsClosedAsync(new MessageStream(silent.Transport, 1 << 20)));
    }

    [Fact]
    public async Task A_Hello_that_is_too_large_is_refused()
    {
        await using var cluster = new TestCluster(3);
        await cluster.Members[0].StartAsync();
        await using var connection = await DialAsync(cluster, "member-2", "raft");
        var large = Good.Clone();
        large.Cluster = new string('x', WireVersion.OverheadBytes);
        MessageStream messages;
        try
        {
            messages = await GreetAsync(connection, large);
        }
        catch (IOException)
        {
            // The member has closed the connection before everything was sent.
            return;
        }

        Assert.True(await IsClosedAsync(messages));
    }

    [Theory]
    [InlineData("group", "'member-2' is not a member of group 'other' here")]
    [InlineData("incarnation", "'member-2' has incarnation 'other' of group 'default'")]
    [InlineData("epoch", "the group folder of 'member-2' is an older copy")]
    [InlineData("purpose", "this version does not support this kind of channel")]
    [InlineData("too old", "'member-2' has a release of Orleans.Replication before 0.9.0")]
    [InlineData("older", "'member-2' speaks cluster versions up to 9, but the cluster has risen to version")]
    [InlineData("newer", "the receiving member speaks cluster versions up to")]
    [InlineData("missing", "the channel is closed")]
    [Trait("Takes", "medium")]
    public async Task An_invalid_channel_is_refused_and_the_other_channels_of_its_connection_continue(string wrong, string reason)
    {
        await using var cluster = await StartWithoutMember2Async();
        var replica = cluster.Members[0].Group.Replica!;
        Assert.Empty(replica.Epochs.Judge("member-2", new() { Sender = new() { Number = 100 } }));
        var request = Heartbeat(2, wrong == "incarnation" ? "other" : replica.Incarnation!);
        request.Open.Group = wrong == "group" ? "other" : "default";
        request.Open.Epochs = wrong == "epoch" ? new() { Sender = new() { Number = 99 } } : null;
        request.Open.Purpose = wrong == "purpose" ? (Purpose)99 : Purpose.Election;
        request.Open.Speaks = wrong == "too old" ? 0u : wrong == "older" ? (uint)ClusterVersions.Oldest : (uint)ClusterVersions.Newest;
        request.Open.ClusterVersion = wrong == "newer" ? ClusterVersions.Newest + 1u : 0;
        request.Open = wrong == "missing" ? null : request.Open;

        await using var connection = await DialAsync(cluster, "member-2", "raft");
        var messages = await GreetAsync(connection, Good);
        Assert.Equal(Answer.Ok, (await CallAsync(messages, Status(1))).Group.Answer);
        Assert.StartsWith(reason, (await CallAsync(messages, request)).Refused, StringComparison.Ordinal);
        Assert.Equal(Answer.Ok, (await CallAsync(messages, Status(1, opens: false))).Group.Answer);
        Assert.True(replica.Engine.Term < request.Raft.Append.Term);
    }

    /// <summary>A channel of the group protocol is accepted without an incarnation, so it must not carry Raft messages.</summary>
    [Fact]
    public async Task A_request_of_an_unknown_or_wrong_kind_has_no_effect()
    {
        await using var cluster = await StartWithoutMember2Async();
        var member = cluster.Members[0];
        var (unknown, unknownToRaft, misplaced) = (Status(1), Heartbeat(2, member.Group.Replica!.Incarnation!), Heartbeat(1, Incarnation.Unknown));
        (unknown.Group, unknownToRaft.Raft, misplaced.Open) = (new(), new(), null);

        await using var connection = await DialAsync(cluster, "member-2", "group");
        var messages = await GreetAsync(connection, Good);
        Assert.Equal(Answer.Refused, (await CallAsync(messages, unknown)).Group.Answer);
        Assert.NotEmpty((await CallAsync(messages, unknownToRaft)).Failed);
        Assert.NotEmpty((await CallAsync(messages, misplaced)).Failed);
        Assert.True(member.Group.GetStatus().Term < misplaced.Raft.Append.Term);
        await member.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
    }

    [Fact]
    public async Task S14_A_late_request_on_a_replaced_channel_is_refused()
    {
        await using var cluster = new TestCluster(3);
        await cluster.Members[0].StartAsync();
        await using var first = await DialAsync(cluster, "member-2", "group");
        await using var second = await DialAsync(cluster, "member-2", "group");
        var (older, newer) = (await GreetAsync(first, Good), await GreetAsync(second, Good));
        Assert.Empty((await CallAsync(older, Status(1))).Refused);
        Assert.Empty((await CallAsync(newer, Status(2))).Refused);

        Assert.NotEmpty((await CallAsync(older, Status(1, opens: false))).Refused);
        Assert.NotEmpty((await CallAsync(older, Status(1))).Refused);
        Assert.NotEmpty((await CallAsync(older, Status(2))).Refused);
        Assert.Empty((await CallAsync(newer, Status(2, opens: false))).Refused);
        Assert.NotEmpty((await CallAsync(older, Status(1))).Refused);
    }

    /// <summary>The peer's clock may have been set back before its restart.</summary>
    [Fact]
    public async Task A_channel_with_a_lower_number_is_accepted_after_the_newer_one_was_closed()
    {
        await using var cluster = new TestCluster(3);
        await cluster.Members[0].StartAsync();
        await using var connection = await DialAsync(cluster, "member-2", "group");
        var messages = await GreetAsync(connection, Good);
        Assert.Empty((await CallAsync(messages, Status(2))).Refused);
        messages.Write(new ChannelRequest { Channel = Status(2).Channel, Close = true });
        Assert.Empty((await CallAsync(messages, Status(1))).Refused);
    }

    /// <summary>A removed member asks about each of its groups.</summary>
    [Fact]
    public async Task A_peer_that_is_in_no_group_learns_that_with_each_request()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await using var connection = await DialAsync(cluster, "member-2", "group");
        var messages = await GreetAsync(connection, Good);
        for (var channel = 1u; channel <= 3; channel++)
            Assert.Equal(Answer.NotMember, (await CallAsync(messages, Status(channel))).Group.Answer);
    }

    [Fact]
    public async Task An_unknown_peer_causes_a_warning_and_a_removed_member_does_not()
    {
        using var warnings = new Divergence.RecordedErrors(LogLevel.Warning);
        await using var cluster = await TestCluster.StartAsync(1, loggers: warnings);
        var leader = await cluster.WaitForLeaderAsync();
        await leader.Group.AddLearnerAsync(TestMember.Peer("removed"));
        await leader.Group.RemoveAsync("removed");
        foreach (var peer in (string[])["removed", "stranger"])
        {
            await using var connection = await DialAsync(cluster, peer, "group");
            var messages = await GreetAsync(connection, new Hello(Good) { Sender = peer });
            Assert.Contains("is not a member", (await CallAsync(messages, Status(1))).Refused, StringComparison.Ordinal);
        }

        var warning = Assert.Single(warnings.Messages, message => message.Contains("is not a member", StringComparison.Ordinal));
        Assert.StartsWith("Connection from stranger", warning, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_peer_that_is_in_no_group_gets_at_most_1024_answers()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await using var connection = await DialAsync(cluster, "member-2", "group");
        var messages = await GreetAsync(connection, Good);
        Assert.Equal(Answer.NotMember, (await CallAsync(messages, Status(1))).Group.Answer);
        for (var i = 0; i < 1024; i++)
            messages.Write(Status(1));
        await messages.FlushAsync(CancellationToken.None);
        for (var answers = 2; !await IsClosedAsync(messages); answers++)
            Assert.InRange(answers, 1, 1024);
    }

    [Theory]
    [InlineData("member-2")]
    [InlineData("member-9")]
    public async Task A_channel_with_a_description_that_is_too_large_ends_the_connection(string peer)
    {
        await using var cluster = new TestCluster(3);
        await cluster.Members[0].StartAsync();
        await using var connection = await DialAsync(cluster, peer, "group");
        var request = Status(1);
        request.Open.Group = new string('x', 2 << 10);
        Assert.True(await IsClosedAsync(await GreetAsync(connection, new Hello(Good) { Sender = peer }, request)));
    }

    [Fact]
    public async Task A_replica_of_another_incarnation_does_not_report_that_a_member_was_removed()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await using var connection = await DialAsync(cluster, "member-2", "group");
        var request = Status(1);
        request.Open.Incarnation = "restored";
        var response = await CallAsync(await GreetAsync(connection, Good), request);
        Assert.NotEmpty(response.Refused);
        Assert.Null(response.Group);
    }

    private static async Task<TestCluster> StartWithoutMember2Async()
    {
        var cluster = await TestCluster.StartAsync(3);
        await Versions.ClusterVersionTests.WaitForVersionAsync(cluster, ClusterVersions.Newest);
        await cluster.Members[1].StopAsync();
        return cluster;
    }

    /// <summary>Creates a request on a channel whose number is higher than those of real members.</summary>
    private static ChannelRequest Status(uint channel, bool opens = true) => new()
    {
        Id = 7,
        Channel = (ulong)long.MaxValue + channel,
        Open = opens
            ? new() { Group = "default", Purpose = Purpose.Group, Incarnation = Incarnation.Unknown, Speaks = ClusterVersions.Newest }
            : null,
        Group = new() { Status = new() },
    };

    private static ChannelRequest Heartbeat(uint channel, string incarnation) => new(Status(channel))
    {
        Open = new() { Group = "default", Purpose = Purpose.Election, Incarnation = incarnation, Speaks = ClusterVersions.Newest },
        Raft = new() { Append = new() { Term = 1000 } },
    };

    private static async Task<ChannelResponse> CallAsync(MessageStream messages, ChannelRequest request)
    {
        messages.Write(request);
        await messages.FlushAsync(CancellationToken.None);
        var response = await ReadAsync(messages);
        Assert.Equal(request.Id, response.Id);
        return response;
    }

    private static async Task<ChannelResponse> ReadAsync(MessageStream messages) => (await messages.ReadAsync(ChannelResponse.Parser, CancellationToken.None).AsTask().WaitAsync(Patience))!;

    private static Hello Wrong(string what)
    {
        var hello = Good.Clone();
        switch (what)
        {
            case "cluster":
                hello.Cluster = "other";
                break;
            case "sender":
                hello.Sender = "member-3";
                break;
            case "version":
                hello.Version = 1;
                break;
            default:
                hello.Sender = "stranger";
                break;
        }

        return hello;
    }

    private static ValueTask<ConnectionContext> DialAsync(TestCluster cluster, string from, string protocol) =>
        cluster.Network.Dialler(from, protocol).ConnectAsync(TestMember.Peer("member-1").EndPoint);

    private static async Task<MessageStream> GreetAsync(ConnectionContext connection, params Google.Protobuf.IMessage[] greetings)
    {
        var messages = new MessageStream(connection.Transport, 1 << 20);
        foreach (var greeting in greetings)
            messages.Write(greeting);
        await messages.FlushAsync(CancellationToken.None);
        return messages;
    }

    private static async Task<bool> IsClosedAsync(MessageStream messages)
    {
        try
        {
            return await messages.ReadAsync(ChannelResponse.Parser, CancellationToken.None).AsTask().WaitAsync(Patience) is null;
        }
        catch (IOException)
        {
            return true;
        }
    }
}
