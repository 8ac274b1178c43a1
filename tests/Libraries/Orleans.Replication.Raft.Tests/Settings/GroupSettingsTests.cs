using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Settings;

/// <summary>Settings that must be equal on all members are part of the replicated state. The options of single members do not change them.</summary>
public sealed class GroupSettingsTests
{
    /// <summary>The options of the members get shorter election timeouts, one member at a time, the leader last.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_leader_returns_no_old_data_by_lease_while_the_members_options_change()
    {
        var isLong = true;
        await using var cluster = new TestCluster(3, options => options with
        {
            MinElectionTimeout = TimeSpan.FromMilliseconds(isLong ? 4_000 : 300),
            MaxElectionTimeout = TimeSpan.FromMilliseconds(isLong ? 6_000 : 900),
            AppendTimeout = TimeSpan.FromMilliseconds(isLong ? 4_000 : 2_000),
        });
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        var old = await cluster.WaitForLeaderAsync();
        var followers = cluster.Followers.ToList();
        isLong = false;
        await followers[0].StopAsync();
        await followers[0].StartAsync();
        await followers[0].ReadLinearizableAsync("key");
        Assert.True(old.IsLeader);
        await old.Group.ProposeAsync(KeyValueTable.Put("key", "before"));
        Assert.Equal("before", await old.Group.ReadByLeaseAsync(old, member => member.Read("key")));
        cluster.Network.Hang(old.Id);
        await followers[1].StopAsync();
        await followers[1].StartAsync();
        var next = await cluster.WaitForLeaderAsync(member => member != old);
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "acknowledged"));
        var began = Stopwatch.StartNew();
        while (began.Elapsed < TimeSpan.FromSeconds(5) && Engine(old).HoldsLease)
        {
            Assert.NotEqual("before", await old.Group.ReadByLeaseAsync(old, member => member.Read("key")));
            await Task.Delay(10, TestContext.Current.CancellationToken);
        }

        cluster.Network.Resume();
    }

    [Fact]
    public async Task Sessions_expire_at_the_same_time_on_members_with_different_options()
    {
        var isShort = true;
        await using var cluster = new TestCluster(3, options => options with
        {
            SessionTimeout = isShort ? TimeSpan.FromMinutes(1) : TimeSpan.FromHours(1),
        });
        await cluster.Members[2].StartAsync();
        isShort = false;
        await Task.WhenAll(cluster.Members.Take(2).Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "before"));

        // Nobody writes for two minutes. Then the first write of another member opens a session, and old sessions expire.
        await cluster.Members[1].Group.ReadBarrierAsync();
        await cluster.Members[1].Group.SetTimeAsync(cluster.Members[1].Group.Time + TimeSpan.FromMinutes(2));
        await cluster.Members[1].StopAsync();
        await cluster.Members[1].StartAsync();
        await cluster.Members[1].Group.ProposeAsync(KeyValueTable.Put("other", "value"));
        await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "acknowledged"));
        foreach (var member in cluster.Members)
            Assert.Equal("acknowledged", await member.ReadLinearizableAsync("key"));
    }

    [Fact]
    public async Task Members_with_different_options_use_the_groups_settings_and_warn_once()
    {
        var timeout = TimeSpan.FromHours(1);
        var warnings = new RecordedWarnings();
        await using var cluster = new TestCluster(3, options => options with { SessionTimeout = timeout });
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        await cluster.Leader.Group.ChangeSettingsAsync(now => now with { MaxClockDrift = 0.3 });
        await AllHaveAsync(cluster, settings => settings.MaxClockDrift == 0.3);
        var member = cluster.Followers.First();
        await member.StopAsync();
        timeout = TimeSpan.FromHours(2);
        await member.StartAsync(warnings);
        Assert.Equal(TimeSpan.FromHours(1), member.Group.Settings.SessionTimeout);
        await Eventually.TrueAsync("a warning", () => !warnings.Messages.IsEmpty);
        await member.ReadLinearizableAsync("key");
        var warning = Assert.Single(warnings.Messages);
        Assert.Contains("MaxClockDrift is 0.3 in the group and 0.2 in the options, SessionTimeout is 01:00:00 in the group and 02:00:00 in the options", warning, StringComparison.Ordinal);
        Assert.DoesNotContain("MinElectionTimeout", warning, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_change_of_settings_reaches_every_member_and_survives_restarts()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var changed = await cluster.Followers.First().Group.ChangeSettingsAsync(now => now with
        {
            MinElectionTimeout = TimeSpan.FromMilliseconds(150),
            MaxElectionTimeout = TimeSpan.FromMilliseconds(250),
        });
        await AllHaveAsync(cluster, settings => settings == changed);
        await Eventually.TrueAsync("shorter elections on all members", () => cluster.Members.All(member =>
            ((DotNextEngine)Engine(member)).Context.Cluster.ElectionTimeout.TotalMilliseconds is >= 150 and <= 250));

        await cluster.Leader.StopAsync();
        await cluster.WaitForLeaderAsync();
        foreach (var member in cluster.Members)
            await member.StopAsync();
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        Assert.All(cluster.Members, member => Assert.Equal(changed, member.Group.Settings));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Every_member_accepts_commands_up_to_the_groups_limit_even_if_its_own_options_are_lower()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options with { MaxCommandBytes = 4096, MaxQueuedBytes = 4096 });
        var group = cluster.Followers.First().Group;
        var large = KeyValueTable.Put("large", new string('x', 3 << 20));
        await Assert.ThrowsAsync<ArgumentException>(() => group.ProposeAsync(large).AsTask());
        await cluster.Leader.Group.ChangeSettingsAsync(now => now with { MaxCommandBytes = 4 << 20 });
        await AllHaveAsync(cluster, settings => settings.MaxCommandBytes == 4 << 20);
        await group.ProposeAsync(large);
        await cluster.ReplicasAreEqualAsync();
    }

    [Fact]
    public async Task Two_simultaneous_changes_of_different_settings_are_both_made()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await Task.WhenAll(
            cluster.Members[0].Group.ChangeSettingsAsync(now => now with { SessionTimeout = TimeSpan.FromHours(2) }),
            cluster.Members[1].Group.ChangeSettingsAsync(now => now with { MaxClockDrift = 0.5 }),
            cluster.Members[2].Group.ChangeSettingsAsync(now => now with { MaxCommandBytes = 1 << 20 }));
        await AllHaveAsync(cluster, settings => settings is { SessionTimeout.TotalHours: 2, MaxClockDrift: 0.5, MaxCommandBytes: 1 << 20 });
    }

    [Fact]
    public async Task Conflicting_settings_are_refused_and_change_nothing()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var group = cluster.Leader.Group;
        var before = group.Settings;
        var refused = await Assert.ThrowsAsync<ArgumentException>(() => group.ChangeSettingsAsync(now => now with { MinElectionTimeout = TimeSpan.FromSeconds(1) }));
        Assert.Contains("at least 1.5 times MinElectionTimeout", refused.Message, StringComparison.Ordinal);
        Assert.Equal(before, group.Settings);
    }

    private static IConsensusEngine Engine(TestMember member) => member.Group.Replica!.Engine;

    private static Task AllHaveAsync(TestCluster cluster, Func<RaftGroupSettings, bool> condition) =>
        Eventually.TrueAsync("the settings on all members", () => cluster.Members.All(member => condition(member.Group.Settings)));

    private sealed class RecordedWarnings : ILoggerFactory, ILogger
    {
        public System.Collections.Concurrent.ConcurrentQueue<string> Messages { get; } = new();

        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel == LogLevel.Warning;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (logLevel == LogLevel.Warning && formatter(state, exception) is var message && message.Contains("own settings", StringComparison.Ordinal))
                Messages.Enqueue(message);
        }

        public void Dispose()
        {
        }
    }
}
