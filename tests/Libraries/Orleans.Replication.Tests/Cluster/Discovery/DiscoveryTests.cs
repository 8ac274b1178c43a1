using System.Net;
using System.Net.NetworkInformation;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Hosting;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tests.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Discovery;

public sealed class DiscoveryTests : IDisposable
{
    private const string Secret = "what the silos of this test share";

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(4);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait("Takes", "long")]
    public async Task Silos_with_the_same_settings_form_one_cluster_and_later_silos_join_it()
    {
        var silos = Enumerable.Range(0, 4).Select(i => Create(i, _ports[i], _ports)).ToList();
        await Task.WhenAll(silos.Select(silo => silo.StartAsync(Cancelled)));

        await Wait.UntilAsync("three of them vote, and the fourth has a copy", () => Task.FromResult(silos.All(silo =>
            silo.Group.GetStatus() is { Leader: not null } status
            && status.Members.Count(member => member.Role == RaftMemberRole.Voter) == 3
            && status.Members.Count(member => member.Role == RaftMemberRole.Learner) == 1)));
        Assert.Single(silos.Select(silo => silo.Group.GetStatus().Incarnation).Distinct());

        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Silos_that_all_restart_with_other_ports_find_each_other()
    {
        var founders = _ports[..3];
        var silos = founders.Select((port, i) => Create(i, port, founders)).ToList();
        await Task.WhenAll(silos.Select(silo => silo.StartAsync(Cancelled)));
        var incarnation = silos[0].Group.GetStatus().Incarnation;
        foreach (var silo in silos)
            await silo.DisposeAsync();

        var others = FreePorts.Take(3);
        silos = [.. others.Select((port, i) => Create(i, port, others))];
        await Task.WhenAll(silos.Select(silo => silo.StartAsync(Cancelled)));

        await Wait.UntilAsync("there is a leader", () => Task.FromResult(silos.All(silo => silo.Group.GetStatus().Leader is not null)));
        Assert.All(silos, silo => Assert.Equal(incarnation, silo.Group.GetStatus().Incarnation));
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    /// <summary>Clients get the addresses of all members from any of them. The group's log still has the old one.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task All_members_report_the_new_port_of_a_restarted_silo()
    {
        var silos = _ports[..3].Select((port, i) => Create(i, port, _ports[..3])).ToList();
        await StartAsync([.. silos]);
        var moved = silos[2].Replication.PeerId;
        await silos[2].DisposeAsync();

        silos[2] = Create(2, _ports[3], _ports[..3]);
        await StartAsync(silos[2]);

        await Wait.UntilAsync("all know its address", () => Task.FromResult(silos.All(silo => silo.Replication.GetAddresses(moved).Contains($"/ip4/127.0.0.1/tcp/{_ports[3]}/p2p/{moved}"))));
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    /// <summary>Otherwise, an orchestrator that replaces all silos and their disks would remove the next voter too early.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_new_silo_is_not_ready_while_a_voter_is_lost()
    {
        var silos = _ports[..3].Select((port, i) => Create(i, port, _ports[..3])).ToList();
        await StartAsync([.. silos]);
        await silos[2].DisposeAsync();

        await using var added = Create(3, _ports[2], _ports[..3]);
        await StartAsync(added);
        await Wait.UntilAsync("it has a copy", () => Task.FromResult(added.Group.GetStatus() is { Role: RaftRole.Learner, Leader: not null, WaitsFor: null }));
        await Wait.UntilAsync("it names the lost voter", async () =>
        {
            // During an election, the reason is another one.
            var result = await CheckReadinessAsync(added);
            Assert.Equal(HealthStatus.Unhealthy, result.Status);
            return result.Description!.Contains("has lost voter", StringComparison.Ordinal);
        });

        silos[2] = Create(2, _ports[3], _ports[..3]);
        await StartAsync(silos[2]);
        await Wait.UntilAsync("it is ready", async () => (await CheckReadinessAsync(added)).Status == HealthStatus.Healthy);
        await silos[2].StopAsync();

        // The stopped voter may have been the leader. Once ready, a silo needs only the next leader, and not all voters.
        await Wait.UntilAsync("it is still ready", async () => (await CheckReadinessAsync(added)).Status == HealthStatus.Healthy);
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    /// <summary>The silo that is silent may have the data of a cluster that exists.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task No_cluster_is_founded_while_the_former_address_of_a_silo_that_moved_is_silent()
    {
        await using var first = Create(0, _ports[0], _ports);
        await using var second = Create(1, _ports[1], _ports);
        using var patience = new CancellationTokenSource();
        var waiting = new[] { first, second }.Select(silo => silo.StartAsync(patience.Token)).ToList();
        await using (var moves = Create(2, _ports[2], _ports))
        {
            using var moving = new CancellationTokenSource();
            var start = moves.StartAsync(moving.Token);
            await Wait.UntilAsync("the silos wait for the fourth name", () => HasLoggedAsync($"No answer from 127\\.0\\.0\\.1:{_ports[3]} "));
            await moving.CancelAsync();
            await HostLimits.AssertCancelledAsync(start);
        }

        await using var moved = Create(2, _ports[3], _ports);
        waiting.Add(moved.StartAsync(patience.Token));
        var discovery = first.Services.GetRequiredService<SiloDiscovery>();
        await Wait.UntilAsync(
            "the silos wait for the third name alone",
            async () => discovery.Offer.Founders is not null || await HasLoggedAsync($"No answer from 127\\.0\\.0\\.1:{_ports[2]} [^,]*A cluster is founded when"));

        Assert.Null(discovery.Offer.Founders);
        await patience.CancelAsync();
        foreach (var start in waiting)
            await HostLimits.AssertCancelledAsync(start);
    }

    [Theory]
    [InlineData("/ip4/127.0.0.1/tcp/1,/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1")]
    [InlineData("/ip4/127.0.0.1/tcp/1", "/ip4/127.0.0.1/tcp/1")]
    public async Task A_silo_reports_a_loopback_address_only_if_it_has_no_other(string addresses, string expected)
    {
        using var identity = PeerIdentity.Generate();
        var options = new Libp2pOptions { Identity = identity };
        foreach (var address in addresses.Split(','))
            options.AnnounceAddresses.Add(Multiaddr.Parse(address));
        await using var host = new Libp2pHost(options);

        Assert.Equal([$"{expected}/p2p/{identity.PeerId}"], SiloEndPoint.Announce(new Libp2pTransport(host)));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_with_another_secret_reports_it_and_does_not_form_a_cluster()
    {
        await using var one = Create(0, _ports[0], _ports[..1], Secret, voters: 1);
        await one.StartAsync(Cancelled);
        await using var other = Create(1, _ports[1], _ports[..2], "what another cluster shares", voters: 1);
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(5));

        await HostLimits.AssertCancelledAsync(other.StartAsync(patience.Token));

        Assert.False(File.Exists(Path.Combine(_folder.Sub("silo1"), "founders")));
    }

    /// <summary>Those who look for the reason read the latest part of the log.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_that_waits_repeats_the_reason()
    {
        var time = new FakeTimeProvider();
        using var loggers = LoggerFactory.Create(logging => logging.AddProvider(TestLog.Instance));
        var options = Options.Create(new RaftReplicationOptions { ClusterSecret = Secret, DataDirectory = _folder.Sub("silo0") });
        await using var transport = new Libp2pTransport(options, loggers);
        await using var discovery = CreateDiscovery(transport, options, time, loggers);
        using var patience = new CancellationTokenSource();
        var search = discovery.FindFoundersAsync(patience.Token);

        await Wait.UntilAsync("it has logged the reason three times", () =>
        {
            time.Advance(TimeSpan.FromSeconds(5));
            return Task.FromResult(Regex.Count(TestContext.Current.TestOutputHelper!.Output, "3 silos are needed") >= 3);
        });

        await patience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => search);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Silos_with_many_addresses_found_a_cluster()
    {
        Assert.SkipWhen(OperatingSystem.IsMacOS(), "macOS has only one loopback address of IPv4.");
        var silos = Enumerable.Range(0, 3).Select(i => Create(i, _ports[i], _ports[..3], addresses: 70)).ToList();
        await StartAsync([.. silos]);
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    /// <summary>A silo that has not read its own list must not appear as one without a list.</summary>
    [Fact]
    public async Task A_silo_that_has_not_read_its_disk_gives_no_answer()
    {
        var options = Options.Create(new RaftReplicationOptions { ClusterSecret = Secret, DataDirectory = _folder.Sub("silo0") });
        var cluster = Options.Create(new ClusterOptions { ClusterId = "test" });
        await using var transport = new Libp2pTransport(options, NullLoggerFactory.Instance);
        await using var discovery = CreateDiscovery(transport, options, TimeProvider.System, NullLoggerFactory.Instance);
        using var peer = PeerIdentity.Generate();

        var error = await Assert.ThrowsAsync<RpcException>(async () => await new DiscoveryService(options, cluster, discovery).AnswerAsync(
            new RpcCall<DiscoveryReply>(peer.PeerId.ToString(), "", null, _ => ValueTask.CompletedTask), new DiscoveryRequest(), Cancelled));

        Assert.Equal(FailureKind.Unavailable, error.Kind);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(0.5)]
    public async Task A_silo_with_a_part_of_the_list_of_founders_does_not_found_a_cluster_of_its_own(double part)
    {
        var founders = new Founders { Number = 1, IsSettled = true };
        founders.Members.AddRange(Enumerable.Range(0, 3).Select(i => new Founder { PeerId = CreateKey(i), Addresses = { $"/ip4/127.0.0.1/tcp/{_ports[i]}/p2p/{CreateKey(i)}" } }));
        using var content = new MemoryStream();
        founders.WriteDelimitedTo(content);
        await File.WriteAllBytesAsync(Path.Combine(_folder.Sub("silo0"), "founders"), content.ToArray()[..(int)(content.Length * part)], Cancelled);
        await using var silo = Create(0, _ports[0], _ports[..3]);

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => silo.StartAsync(Cancelled));

        Assert.Contains("founders", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_that_was_replaced_before_the_founding_does_not_found_a_cluster()
    {
        var folders = Enumerable.Range(0, 4).OrderBy(CreateKey, StringComparer.Ordinal).ToArray();
        await using var first = Create(folders[1], _ports[0], _ports[..3], voters: 1);
        var starting = StartAsync(first);
        await using (var replaced = Create(folders[0], _ports[1], _ports[..3], voters: 1))
        {
            using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(5));
            await HostLimits.AssertCancelledAsync(replaced.StartAsync(patience.Token));
        }

        await using var second = Create(folders[2], _ports[1], _ports[..3], voters: 1);
        await using var third = Create(folders[3], _ports[2], _ports[..3], voters: 1);
        await Task.WhenAll(starting, StartAsync(second, third));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_new_silo_joins_a_cluster_whose_founders_are_all_gone()
    {
        await using var founder = Create(0, _ports[0], _ports[..1], voters: 1);
        await founder.StartAsync(Cancelled);
        await using var second = Create(1, _ports[1], _ports[..2], voters: 1);
        await second.StartAsync(Cancelled);
        await Wait.UntilAsync("the second silo has a copy", () => Task.FromResult(founder.Group.GetStatus().Members.Count == 2));

        // A promotion is refused until the learner is committed and has caught up. This call waits for both.
        await founder.Group.AddVoterAsync(founder.Group.Peers.Single(), Cancelled);
        await founder.Group.RemoveAsync(founder.Replication.PeerId, Cancelled);
        await founder.DisposeAsync();

        await using var third = Create(2, _ports[2], _ports[1..3], voters: 1);
        await StartAsync(third);

        await Wait.UntilAsync("the third silo has a copy", () => Task.FromResult(third.Group.GetStatus().Members.Any(member => member.Id == third.Replication.PeerId)));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task New_silos_join_a_silo_that_has_data_and_no_list_of_founders()
    {
        await using (var alone = await TestSilo.StartOneAsync(_folder.Sub("silo0")))
            await alone.Group.WaitForLeaderAsync(Cancelled);
        var silos = Enumerable.Range(0, 3).Select(i => Create(i, _ports[i], _ports[..3])).ToList();
        await StartAsync([.. silos]);

        await Wait.UntilAsync("all of them vote", () => Task.FromResult(silos.All(silo => silo.Group.GetStatus().Members.Count(member => member.Role == RaftMemberRole.Voter) == 3)));
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Silos_that_have_data_of_different_clusters_do_not_start()
    {
        for (var i = 0; i < 2; i++)
            await (await TestSilo.StartOneAsync(_folder.Sub($"silo{i}"))).DisposeAsync();
        await using var first = Create(0, _ports[0], _ports[..2], voters: 1);
        await first.StartAsync(Cancelled);
        await using var second = Create(1, _ports[1], _ports[..2], voters: 1);

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => second.StartAsync(Cancelled));

        Assert.Contains("Decide which data to keep", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_listens_on_IPv6_when_a_name_leads_there()
    {
        Assert.SkipUnless(HasIPv6Loopback(), "This machine has no IPv6.");
        var options = new RaftReplicationOptions { DataDirectory = _folder.Sub("silo0"), Discovery = [$"localhost:{_ports[0]}"] };
        await using var transport = new Libp2pTransport(Options.Create(options), NullLoggerFactory.Instance);
        await transport.StartAsync(_ => true, Cancelled);

        Assert.Equal(transport.PeerId, await transport.FindPeerAsync(new(IPAddress.Loopback, _ports[0]), Cancelled));
        Assert.DoesNotContain(transport.GetAddresses(transport.PeerId), address => address.StartsWith("/ip6", StringComparison.Ordinal));
        Assert.Equal(transport.PeerId, await transport.FindPeerAsync(new(IPAddress.IPv6Loopback, _ports[0]), Cancelled));
        Assert.Contains($"/ip6/::1/tcp/{_ports[0]}/p2p/{transport.PeerId}", transport.GetAddresses(transport.PeerId));

        static bool HasIPv6Loopback() => NetworkInterface.GetAllNetworkInterfaces()
            .SelectMany(network => network.GetIPProperties().UnicastAddresses).Any(own => own.Address.Equals(IPAddress.IPv6Loopback));
    }

    /// <summary>A router without hairpin NAT: the public address of a silo works only for the others.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task Silos_that_cannot_reach_their_own_address_found_a_cluster()
    {
        var silos = Enumerable.Range(0, 3).Select(i => Create(i, _ports[i], _ports[..3], unreachablePort: _ports[i])).ToList();

        await StartAsync([.. silos]);

        await Wait.UntilAsync("there is a leader", () => Task.FromResult(silos.All(silo => silo.Group.GetStatus().Leader is not null)));
        Assert.Single(silos.Select(silo => silo.Group.GetStatus().Incarnation).Distinct());
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    [Fact]
    public void A_silent_endpoint_counts_as_this_silo_only_while_a_connected_silo_reports_that()
    {
        var (found, own, other) = (new FoundEndPoints(), IPEndPoint.Parse("192.0.2.1:4001"), IPEndPoint.Parse("192.0.2.2:4001"));
        found.LearnOwn("b", [$"{own}"]);
        Assert.True(found.IsOwnForOthers(own));
        Assert.False(found.IsOwnForOthers(other));

        found.Learn(own, "c");
        Assert.False(found.IsOwnForOthers(own));

        found.Forget("c");
        found.Forget("b");
        Assert.False(found.IsOwnForOthers(own));
    }

    private static async Task<HealthCheckResult> CheckReadinessAsync(TestSilo silo)
    {
        var check = ActivatorUtilities.CreateInstance<ReplicasReadyCheck>(silo.Services);
        return await check.CheckHealthAsync(new HealthCheckContext { Registration = new("ready", check, HealthStatus.Unhealthy, null) }, Cancelled);
    }

    private static SiloDiscovery CreateDiscovery(
        ISiloTransport transport, IOptions<RaftReplicationOptions> options, TimeProvider time, ILoggerFactory loggers)
    {
        options.Value.RequireExistingCluster = false;
        var environment = new SiloEnvironment(new ServiceCollection().BuildServiceProvider(), loggers);
        var cluster = Options.Create(new ClusterOptions { ClusterId = "test" });
        return new(transport, environment, options, cluster, time, new LifecycleLoops(loggers, time), loggers);
    }

    private static Task<bool> HasLoggedAsync(string pattern) => Task.FromResult(Regex.IsMatch(TestContext.Current.TestOutputHelper!.Output, pattern));

    private static Task StartAsync(params TestSilo[] silos) => Task.WhenAll(silos.Select(silo => silo.StartAsync(Cancelled)));

    /// <returns>The peer id of a silo.</returns>
    private string CreateKey(int silo)
    {
        Directory.CreateDirectory(_folder.Sub($"silo{silo}"));
        using var identity = PeerIdentity.LoadOrCreate(Path.Combine(_folder.Sub($"silo{silo}"), "identity.key"));
        return identity.PeerId.ToString();
    }

    private static ISiloBuilder Hide(int port, ISiloBuilder builder) => port == 0 ? builder : builder.ConfigureServices(services =>
        services.AddSingleton<ISiloTransport>(found => new NoHairpinTransport(ActivatorUtilities.CreateInstance<Libp2pTransport>(found), port)));

    private TestSilo Create(
        int silo, int port, int[] names, string secret = Secret, int voters = 3, int addresses = 1, int unreachablePort = 0) => TestSilo.Create(
        builder => Hide(unreachablePort, builder).UseRaftClustering().AddRaftReplication(options =>
        {
            options.DataDirectory = _folder.Sub($"silo{silo}");
            options.ListenAddresses = [.. Enumerable.Range(1, addresses).Select(i => $"/ip4/127.0.0.{i}/tcp/{port}")];
        }),
        ($"{RaftReplicationOptions.ConfigurationSection}:Discovery", string.Join(", ", names.Select(name => $"localhost:{name}"))),
        ($"{RaftReplicationOptions.ConfigurationSection}:Voters", $"{voters}"),
        ($"{RaftReplicationOptions.ConfigurationSection}:ClusterSecret", secret));
}
