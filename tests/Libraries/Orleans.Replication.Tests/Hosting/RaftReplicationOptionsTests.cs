using System.Globalization;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Hosting;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>The options, from code and configuration. The silo is built but not started.</summary>
public sealed class RaftReplicationOptionsTests
{
    private const string Peer = "/ip4/127.0.0.1/tcp/4001/p2p/12D3KooWNbzK1jjyQKGrN42tiQ7xjidK7GwNj9BzVPk6T7DWBiTD";
    private const string Second = "/ip4/127.0.0.1/tcp/4002/p2p/12D3KooWM558y444z8vqB1eTpFUaGkcBSgpLSUbV36atCS3K9ZJL";
    private const string Third = "/ip4/127.0.0.1/tcp/4003/p2p/12D3KooWSqFzdMWwoinzwTAgCuNZdiukvS6f5uFXLbG76jg9sL1k";
    private const string Fourth = "/ip4/127.0.0.1/tcp/4004/p2p/12D3KooWPouGZN2XpZGMx7wjcbAHau5Kd7KCuUvChgv3eoi6JSnx";

    [Fact]
    public void Without_options_a_silo_is_a_group_of_one_with_its_data_in_the_current_folder()
    {
        using var host = Build(silo => silo.AddRaftReplication());
        Validate(host);
        var options = Options(host);
        Assert.Equal("data", options.DataDirectory);
        Assert.Empty(options.Peers);
        Assert.Empty(options.ListenAddresses);
        Assert.Empty(options.Groups);
        Assert.Null(options.ClusterId);
    }

    [Fact]
    public void Options_in_code_override_the_configuration()
    {
        using var host = Build(
            silo => silo.AddRaftReplication(options => options.ClusterId = "from code").AddRaftReplication(options => options.Groups.Add("more")),
            ("Orleans:Replication:DataDirectory", "elsewhere"),
            ("Orleans:Replication:ClusterId", "from configuration"),
            ("Orleans:Replication:Peers:0", Peer),
            ("Orleans:Replication:ListenAddresses:0", "/ip4/0.0.0.0/tcp/4001"),
            ("Orleans:Replication:ProposalTimeout", "00:00:03"),
            ("Orleans:Replication:MaxCommandBytes", "65536"));
        Validate(host);
        var options = Options(host);
        Assert.Equal(("elsewhere", "from code", TimeSpan.FromSeconds(3), 65_536), (options.DataDirectory, options.ClusterId, options.ProposalTimeout, options.MaxCommandBytes));
        Assert.Equal([Peer], options.Peers);
        Assert.Equal(["/ip4/0.0.0.0/tcp/4001"], options.ListenAddresses);
        Assert.Equal(["more"], options.Groups);
        Assert.Single(host.Services.GetServices<IReplicationHost>());
    }

    [Fact]
    public void The_connection_limits_and_the_keep_alive_of_the_silo_are_passed_to_its_host()
    {
        using var host = Build(
            silo => silo.AddRaftReplication(),
            ("Orleans:Replication:Limits:MaxConnections", "1000"),
            ("Orleans:Replication:Limits:MaxPendingHandshakesPerAddress", "3"),
            ("Orleans:Replication:KeepAliveInterval", "00:00:01"),
            ("Orleans:Replication:KeepAliveTimeout", "00:00:02"),
            ("Orleans:Replication:MaxElectionTimeout", "00:00:15"));
        Validate(host);
        var settings = HostSettings.Create(Options(host));
        Assert.Equal((1000, 3), (settings.Limits.MaxConnections, settings.Limits.MaxPendingHandshakesPerAddress));
        Assert.Equal((TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(2)), (settings.Yamux.KeepAliveInterval, settings.Yamux.KeepAliveTimeout));
        Assert.Equal(TimeSpan.FromMinutes(1), settings.KeptPeerTimeout);
    }

    [Theory]
    [InlineData("0.0.0.0:4001")]
    [InlineData("[::]:4001")]
    [InlineData("[]:4001")]
    [InlineData("silos of shop:4001")]
    public void Names_that_no_silo_can_have_are_refused(string name) =>
        Refused($"RaftReplicationOptions.Discovery: '{name}' is no name of a silo", options => (options.Discovery, options.ClusterSecret) = ([name], new string('x', 16)));

    [Fact]
    public void A_cluster_secret_that_is_also_a_token_of_clients_or_operators_is_refused()
    {
        const string Problem = "RaftReplicationOptions.ClusterSecret is the AdminToken or the AccessToken as well";
        Refused(Problem, options => (options.ClusterSecret, options.JoinToken, options.AdminToken) = (new string('x', 16), new string('y', 16), new string('x', 16)));
        Refused(Problem, options => (options.ClusterSecret, options.JoinToken, options.AccessToken) = (new string('x', 16), new string('y', 16), new string('x', 16)));
    }

    [Fact]
    public void A_gateway_token_that_is_short_or_has_other_rights_is_refused()
    {
        var (one, other) = (new string('x', 16), new string('y', 16));
        Refused("RaftReplicationOptions.GatewayToken has 5 characters", options => options.GatewayToken = "short");
        Refused("RaftReplicationOptions.GatewayToken is the same as", options => options.GatewayToken = options.AccessToken = one);
        Refused(
            "RaftReplicationOptions.PreviousGatewayToken is also a value of AdminToken",
            options => (options.GatewayToken, options.PreviousGatewayToken, options.AdminToken) = (one, other, other));
    }

    [Fact]
    public void Invalid_connection_limits_are_refused()
    {
        Refused("RaftReplicationOptions.KeepAliveInterval is 00:00:00. Write 00:00:00.1000000 or more.", options => options.KeepAliveInterval = TimeSpan.Zero);
        Refused("RaftReplicationOptions.DiskStallTimeout is 00:00:00. Write 1 second to 1 day.", options => options.DiskStallTimeout = TimeSpan.Zero);
        Refused("RaftReplicationOptions.KeepAliveTimeout is 00:00:00. Write 00:00:00.1000000 or more.", options => options.KeepAliveTimeout = TimeSpan.Zero);
        Refused("RaftReplicationOptions.Limits: Libp2pLimits.MaxConnections is 0, but must be 1 or more.", options => options.Limits.MaxConnections = 0);
        Refused("RaftReplicationOptions.Limits: Libp2pLimits.MaxConnectionsPerAddress is 0, but must be 1 or more.", options => options.Limits.MaxConnectionsPerAddress = 0);
        Refused("RaftReplicationOptions.Limits: Libp2pLimits.MaxPendingHandshakesPerAddress is 0, but must be 1 or more.", options => options.Limits.MaxPendingHandshakesPerAddress = 0);
    }

    [Fact]
    public void The_silo_logs_all_options_when_it_starts()
    {
        using var host = Build(silo => silo.AddRaftReplication(options =>
        {
            options.Peers.Add(Peer);
            options.ListenAddresses.Add("/ip4/0.0.0.0/tcp/4001");
        }));
        var logged = host.Services.GetServices<IOptionFormatter>().Single(formatter => formatter is IOptionFormatter<RaftReplicationOptions>).Format().ToArray();
        Assert.Contains(logged, line => line.Contains(Peer, StringComparison.Ordinal));
        Assert.Contains(logged, line => line.Contains("/ip4/0.0.0.0/tcp/4001", StringComparison.Ordinal));
        Assert.Contains("DataDirectory: data", logged);
        Assert.Contains(logged, line => line.StartsWith("Limits: ", StringComparison.Ordinal) && line.Contains("MaxConnections = 256", StringComparison.Ordinal));
    }

    [Fact]
    public void Every_option_of_a_group_can_be_set_in_the_configuration_and_is_passed_to_the_groups()
    {
        var names = typeof(RaftOptions).GetProperties();
        using var host = Build(silo => silo.AddRaftReplication(), [.. names.Select(option => ($"Orleans:Replication:{option.Name}", OtherValue(option)))]);

        var group = new RaftGroupOptions(Options(host)) { Voters = [], Tables = [] };

        Assert.All(names, option => Assert.Equal(OtherValue(option), Convert.ToString(option.GetValue(group), CultureInfo.InvariantCulture)));
    }

    /// <summary>A value that is not the default. The silo is not validated: it may be out of range.</summary>
    private static string OtherValue(PropertyInfo option) => option.PropertyType switch
    {
        var type when type == typeof(TimeSpan) => "01:02:03",
        var type when type == typeof(bool) => "True",
        var type when type == typeof(DamagePolicy) => nameof(DamagePolicy.Refuse),
        _ => "17",
    };

    [Theory]
    [InlineData("RaftReplicationOptions.Peers has 2 peers.", Peer, Second)]
    [InlineData("RaftReplicationOptions.Peers has 4 peers. An even number survives no more losses", Peer, Second, Third, Fourth)]
    [InlineData("Append /p2p/ and the peer id; 'orleans-replication keygen --data DIR' prints it.", "/ip4/127.0.0.1/tcp/4001")]
    [InlineData("'127.0.0.1:4001' is not a multiaddr", "127.0.0.1:4001")]
    [InlineData("has no TCP address. Write it like /ip4/10.0.0.2/tcp/4001/p2p/12D3KooWNbzK", "/p2p/12D3KooWNbzK1jjyQKGrN42tiQ7xjidK7GwNj9BzVPk6T7DWBiTD")]
    public void An_invalid_list_of_peers_is_refused_with_the_correct_form(string message, params string[] peers) => Refused(message, options =>
    {
        foreach (var peer in peers)
            options.Peers.Add(peer);
    });

    [Theory]
    [InlineData("/ip4/0.0.0.0")]
    [InlineData("/dns4/silo1/tcp/4001")]
    [InlineData(Peer)]
    public void An_invalid_listen_address_is_refused(string address) => Refused(
        $"RaftReplicationOptions.ListenAddresses has '{address}', which cannot be listened on. Write an IP address and a TCP port, for example /ip4/0.0.0.0/tcp/4001.",
        options => options.ListenAddresses.Add(address));

    /// <summary>The binder of the configuration ignores such a name: three silos would be three clusters.</summary>
    [Theory]
    [InlineData("Orleans:Replication:Peer:0", "Peers")]
    [InlineData("Orleans:Replication:dataDirectry", "DataDirectory")]
    [InlineData("Orleans:Replication:AcessToken", "AccessToken")]
    [InlineData("Orleans:Replication:Limits:MaxConections", "MaxConnections")]
    [InlineData("Orleans:Replication:Shards:orders:Cout", "Count")]
    [InlineData("Orleans:Clustering:VoteAgainstLostProcess", "VoteAgainstLostProcesses")]
    [InlineData("Orleans:GrainStorage:Default:Groop", "Group")]
    [InlineData("Orleans:GrainDirectory:Default:Groups", "Group")]
    [InlineData("Orleans:Reminders:Groop", "Group")]
    [InlineData("Orleans:Streaming:changes:Queue", "Queues")]
    [InlineData("Orleans:LogConsistency:ledgers:SerialiserKey", "SerializerKey")]
    [InlineData("Orleans:TransactionalState:Default:Groop", "Group")]
    public void An_unknown_name_in_the_configuration_is_refused_with_the_nearest_known_one(string name, string nearest)
    {
        var section = name[..name.LastIndexOf(':')];
        var provider = name.StartsWith("Orleans:Replication:", StringComparison.Ordinal) ? "Orleans:Clustering" : section;
        var error = Assert.Throws<ReplicationConfigurationException>(() =>
        {
            using var host = Build(silo => silo.AddRaftReplication(), (name, "value"), ($"{provider}:ProviderType", "Raft"));
            Validate(host);
        });
        Assert.Contains($"The nearest known name is '{nearest}'", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData("..")]
    [InlineData("a/b")]
    [InlineData("группа")]
    public void A_group_name_that_is_not_a_valid_folder_name_is_refused(string group) =>
        Refused("RaftReplicationOptions.Groups has", options => options.Groups.Add(group));

    [Fact]
    public void A_shard_set_has_a_valid_name_of_its_own_and_1_to_256_shards()
    {
        using (var host = Build(silo => silo.AddRaftReplication(), ("Orleans:Replication:Shards:orders:Count", "256")))
        {
            Validate(host);
            Assert.Equal(256, Options(host).Shards["orders"].Count);
        }

        Refused("RaftReplicationOptions.Shards has 'orders' with Count 0. Write 1 to 256.", options => options.Shards["orders"] = new());
        Refused("RaftReplicationOptions.Shards has 'orders' with Count 257.", options => options.Shards["orders"] = new() { Count = 257 });
        Refused("RaftReplicationOptions.Shards has 'my.orders', which cannot name folders.", options => options.Shards["my.orders"] = new() { Count = 8 });
        Refused("there is a group 'default'. Give them different names.", options => options.Shards["default"] = new() { Count = 8 });
        Refused("there is a group 'orders.3'. Give them different names.", options => (options.Groups, options.Shards["orders"]) = (["orders.3"], new() { Count = 2 }));
    }

    [Fact]
    public void A_placeholder_as_zone_and_a_standby_that_would_found_are_refused()
    {
        Refused("RaftReplicationOptions.Zone is ", options => options.Zone = "$(ZONE)");
        Refused("RaftReplicationOptions.Zone is ", options => options.Zone = new('a', 64));
        Refused("RaftReplicationOptions.Standby is set, but", options => options.Standby = true);
    }

    [Fact]
    public void The_options_for_discarded_disks_are_refused_where_they_cannot_work()
    {
        Refused("DisposableDataDirectory is set, but no new silo could find", options => options.DisposableDataDirectory = true);
        Refused(
            "DisposableDataDirectory is set together with Shards",
            options => Disposable(options).Shards["orders"] = new() { Count = 2 });
        Refused("DisposableDataDirectory is set together with Standby", options => Disposable(options).Standby = true);

        static RaftReplicationOptions Disposable(RaftReplicationOptions options)
        {
            options.Discovery = ["localhost:4001"];
            options.ClusterSecret = "the-secret-of-all-silos";
            options.DisposableDataDirectory = true;
            return options;
        }
    }

    [Fact]
    public void An_empty_data_folder_and_negative_times_are_refused()
    {
        Refused("RaftReplicationOptions.DataDirectory is empty.", options => options.DataDirectory = " ");
        Refused("RaftReplicationOptions.CatchUpTimeout is negative.", options => options.CatchUpTimeout = TimeSpan.FromTicks(-1));
        Refused("RaftReplicationOptions.ShutdownTimeout is 00:00:00.0990000.", options => options.ShutdownTimeout = TimeSpan.FromMilliseconds(99));
        Refused("RaftReplicationOptions.ShutdownTimeout is 00:01:00.0010000.", options => options.ShutdownTimeout = TimeSpan.FromMilliseconds(60_001));
        Refused("RaftReplicationOptions.PeerShutdownTimeout is -00:00:00.0010000.", options => options.PeerShutdownTimeout = TimeSpan.FromMilliseconds(-1));
        Refused("RaftReplicationOptions.PeerShutdownTimeout is 00:10:00.0010000.", options => options.PeerShutdownTimeout = TimeSpan.FromMilliseconds(600_001));
        Refused("RaftReplicationOptions.ClusterId has 129 characters.", options => options.ClusterId = new string('c', 129));
    }

    [Fact]
    public void AutoAdmit_without_a_secret_and_secrets_that_are_used_twice_are_refused()
    {
        Refused("RaftReplicationOptions.AutoAdmit is set without a JoinToken, so no silo can ask to join. Write the same JoinToken on every silo", options => options.AutoAdmit = true);
        Refused("RaftReplicationOptions.JoinToken has 15 characters. Write 16 to 1024 that cannot be guessed", options => options.JoinToken = new string('x', 15));
        Refused("RaftReplicationOptions.JoinToken is the same as the AdminToken", options => options.JoinToken = options.AdminToken = new string('x', 16));
    }

    [Fact]
    public void Secrets_are_not_logged()
    {
        const string Secret = "a secret of the cluster";
        using var host = Build(silo => silo.AddRaftReplication(options => options.JoinToken = Secret));
        var logged = host.Services.GetServices<IOptionFormatter>().Single(formatter => formatter is IOptionFormatter<RaftReplicationOptions>).Format().ToArray();
        Assert.Contains(logged, line => line.StartsWith("JoinToken: ", StringComparison.Ordinal));
        Assert.DoesNotContain(logged, line => line.Contains(Secret, StringComparison.Ordinal));
    }

    [Fact]
    public void Three_peers_with_several_addresses_for_one_of_them_are_accepted()
    {
        using var host = Build(silo => silo.AddRaftReplication(options =>
        {
            foreach (var peer in new[] { Peer, Peer.Replace("127.0.0.1", "10.0.0.1", StringComparison.Ordinal), Second, Third })
                options.Peers.Add(peer);
        }));
        Validate(host);
    }

    private static void Refused(string message, Action<RaftReplicationOptions> configure)
    {
        using var host = Build(silo => silo.AddRaftReplication(configure));
        Assert.Contains(message, Assert.Throws<ReplicationConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    private static void Validate(IHost host) =>
        host.Services.GetServices<IConfigurationValidator>().OfType<RaftReplicationOptionsValidator>().Single().ValidateConfiguration();

    private static RaftReplicationOptions Options(IHost host) => host.Services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;

    private static IHost Build(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings) =>
        TestHosts.Silo(silo => configure(silo.UseLocalhostClustering()), settings);
}
