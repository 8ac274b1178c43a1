using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Hosting;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>Settings that a new cluster refuses, and with which an existing one serves.</summary>
public sealed class SettingDoubtsTests : IDisposable
{
    private const string Secret = "what the silos of this test share";
    private const string Placeholder = "${CLUSTER_SECRET}";

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(3);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("Discovery is empty, although Voters is 3", "Discovery=", "Voters=3")]
    [InlineData("Discovery is empty, although ClusterSecret is set", "ClusterSecret=" + Secret)]
    [InlineData("AdminToken is a placeholder", "AdminToken=$(openssl rand -hex 32)\n")]
    [InlineData("JoinToken is a placeholder", "JoinToken=--Orleans:Replication:Peers")]
    [InlineData(@"The ClusterId is 'shop\r'", "ClusterId=shop\r")]
    [InlineData("has Seeds", "Seeds=/ip4/127.0.0.1/tcp/1", "Peers=")]
    [InlineData("'ORLEANS_REPLICATION_DISCOVERY', which is not read", "ORLEANS_REPLICATION_DISCOVERY=localhost:1")]
    [InlineData("UNSET_FOLDER is not set", "DataDirectory=${UNSET_FOLDER}/data")]
    [Trait("Takes", "medium")]
    public async Task A_new_single_silo_is_refused_before_it_creates_a_file(string reason, params string[] settings)
    {
        await AssertRefusedAsync(reason, Create(0, settings));

        Assert.False(File.Exists(Path.Combine(_folder.Sub("silo0"), "identity.key")));
    }

    [Theory]
    [InlineData("CatchUpTimeout")]
    [InlineData("ReadTimeout")]
    [InlineData("SnapshotInterval")]
    public Task A_time_that_no_timer_accepts_is_refused(string option) => AssertRefusedAsync("at most 49 days", Create(0, $"{option}=365d"));

    [Theory]
    [InlineData("$k9Qx%ab%Z{w}7$HvT2")]
    [InlineData("{3F2504E0-4F89-11D3-9A0C-0305E82C3301}")]
    public void A_random_secret_is_not_a_placeholder(string secret) => Assert.False(Placeholders.IsInSecret(secret));

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_relay_that_is_not_in_Peers_is_refused_unless_the_silo_has_data()
    {
        var relay = TestSilo.MakePeer(_folder.Sub("relay"), _ports[1]);
        var own = TestSilo.MakePeer(_folder.Sub("silo0"), _ports[0]);
        var peers = $"Peers={own},{relay}/p2p-circuit/p2p/{own.Split('/')[^1]}";

        await AssertRefusedAsync($"the relay {relay.Split('/')[^1]} is not in Peers", Create(0, peers));

        await using (var corrected = Create(0, $"Peers={own}"))
            await corrected.StartAsync(Cancelled);
        await using var existing = Create(0, peers);
        await existing.StartAsync(Cancelled);
        await existing.Group.WaitForLeaderAsync(Cancelled);
    }

    [Fact]
    public Task No_cluster_is_founded_by_discovery_with_a_placeholder() => AssertRefusedAsync(
        "ClusterSecret is a placeholder", Create(0, $"Discovery=127.0.0.1:{_ports[0]}", "Voters=1", $"ClusterSecret={Placeholder}"));

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_peer_with_a_previous_placeholder_founds_no_cluster_but_joins_one()
    {
        var peers = $"Peers={string.Join(',', _ports.Select((port, i) => TestSilo.MakePeer(_folder.Sub($"silo{i}"), port)))}";
        string[] changing = [peers, $"AccessToken={Secret}", $"PreviousAccessToken={Placeholder}"];
        await using var second = Create(1, peers);
        await using var third = Create(2, peers);
        var others = Task.WhenAll(second.StartAsync(Cancelled), third.StartAsync(Cancelled));

        await AssertRefusedAsync("PreviousAccessToken is a placeholder", Create(0, changing));

        Assert.DoesNotContain(Enumerable.Range(0, 3), i => GroupFolder.HasData(_folder.Sub($"silo{i}"), "default"));

        // The corrected silo founds the cluster. After the loss of its data, it may come back with a placeholder.
        await using (var corrected = Create(0, peers, $"AccessToken={Secret}"))
            await Task.WhenAll(others, corrected.StartAsync(Cancelled));
        foreach (var lost in Directory.GetDirectories(_folder.Sub("silo0")))
            Directory.Delete(lost, recursive: true);
        await using var emptied = Create(0, changing);
        await emptied.StartAsync(Cancelled);
        Assert.Equal(HealthStatus.Degraded, (await CheckAsync(emptied)).Status);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task An_existing_cluster_takes_a_placeholder_only_as_a_previous_secret()
    {
        string[] settings = [$"Discovery=127.0.0.1:{_ports[0]}", "Voters=1"];
        await using (var founder = Create(0, [.. settings, $"ClusterSecret={Secret}"]))
        {
            await founder.StartAsync(Cancelled);
            Assert.Equal(HealthStatus.Healthy, (await CheckAsync(founder)).Status);
        }

        await AssertRefusedAsync("also write it as PreviousClusterSecret", Create(0, [.. settings, $"ClusterSecret={Placeholder}"]));

        string[] changing = [.. settings, $"ClusterSecret={Secret}", $"PreviousClusterSecret={Placeholder}"];
        await using var first = Create(0, changing);
        await first.StartAsync(Cancelled);
        await using var added = Create(1, changing);
        await added.StartAsync(Cancelled);

        Assert.True(first.Group.IsMember(added.Replication.PeerId));
        var alarm = await CheckAsync(added);
        Assert.Equal(HealthStatus.Degraded, alarm.Status);
        Assert.Contains("PreviousClusterSecret is a placeholder", alarm.Description, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_existing_cluster_keeps_a_random_secret_that_contains_brackets()
    {
        await using (var founder = Create(0, $"AdminToken={Secret}"))
            await founder.StartAsync(Cancelled);

        await using var existing = Create(0, "AdminToken=x9$(k)Qm2%7Lp4Zr8Vb1Nc6Hd3Jf5Tg0Wy");
        await existing.StartAsync(Cancelled);

        Assert.Equal(HealthStatus.Degraded, (await CheckAsync(existing)).Status);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Contradictory_voters_are_refused_also_with_data()
    {
        var peers = $"Peers={TestSilo.MakePeer(_folder.Sub("silo0"), _ports[0])}";
        await using (var founder = Create(0, peers))
            await founder.StartAsync(Cancelled);

        await AssertRefusedAsync("Voters is 3, and Peers has 1", Create(0, peers, "Voters=3"));
        await AssertRefusedAsync(
            "MaxVoters is 3, and Voters is 5",
            Create(0, $"Discovery=127.0.0.1:{_ports[0]}", $"ClusterSecret={Secret}", "Voters=5", "MaxVoters=3"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Placeholders_in_nested_secrets_raise_the_alarm_in_a_new_cluster()
    {
        await using var silo = TestSilo.CreateAlone(
            builder => builder.AddRaftReplication().AddRaftS3Backups().Services.AddHealthChecks().AddRaftReplicationHealthChecks(),
            ("Orleans:Replication:DataDirectory", _folder.Sub("silo")),
            ("Orleans:Replication:Operators:ann:Role", "Reader"),
            ("Orleans:Replication:Operators:ann:Token", Secret + "$(x)"),
            ("Orleans:S3Backups:Bucket", "backups"),
            ("Orleans:S3Backups:Endpoint", $"http://127.0.0.1:{_ports[0]}"),
            ("Orleans:S3Backups:AccessKeyId", "shop"),
            ("Orleans:S3Backups:SecretAccessKey", Placeholder));

        await silo.StartAsync(Cancelled);

        var alarm = await CheckAsync(silo);
        Assert.Equal(HealthStatus.Degraded, alarm.Status);
        Assert.Contains("SecretAccessKey is a placeholder", alarm.Description, StringComparison.Ordinal);
        Assert.Contains("Operators:ann:Token contains a placeholder", alarm.Description, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, alarm.Description, StringComparison.Ordinal);
    }

    private static async Task<HealthReportEntry> CheckAsync(TestSilo silo) => (await silo.Services.GetRequiredService<HealthCheckService>()
        .CheckHealthAsync(check => check.Tags.Contains("settings"), Cancelled)).Entries.Values.Single();

    private static async Task AssertRefusedAsync(string reason, TestSilo silo)
    {
        await using var closing = silo;
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => silo.StartAsync(Cancelled));
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
    }

    private TestSilo Create(int silo, params string[] settings) => TestSilo.Create(
        builder => builder.UseRaftClustering().AddRaftReplication().Services.AddHealthChecks().AddRaftReplicationHealthChecks(),
        [
            .. settings.Append($"DataDirectory={_folder.Sub($"silo{silo}")}").Append($"ListenAddresses=/ip4/127.0.0.1/tcp/{_ports[silo]}")
                .Select(setting => setting.Split('=', 2)).DistinctBy(setting => setting[0])
                .Select(setting => (setting[0].Contains('_', StringComparison.Ordinal)
                    ? setting[0] : $"Orleans:Replication:{setting[0]}", setting[1])),
        ]);
}
