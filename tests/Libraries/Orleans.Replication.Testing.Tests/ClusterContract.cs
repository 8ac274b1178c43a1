using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>What the package does with both of Orleans' test clusters.</summary>
public abstract class ClusterContract
{
    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 1)]
    [InlineData(5, 5)]
    [Trait("Takes", "long")]
    public async Task All_silos_are_one_group_that_survives_a_restart_and_leaves_no_folder(short silos, int voters)
    {
        await using var cluster = await DeployAsync(silos);
        var folder = cluster.Silos[0].Folder();
        foreach (var silo in cluster.Silos)
            await silo.Tally().Add(1);

        var restarted = await cluster.RestartAsync(cluster.Silos[0]);

        Assert.Equal((silos, voters), (restarted.Status().Members.Count, restarted.Status().Voters()));
        Assert.Equal(folder, restarted.Folder());
        Assert.Equal(silos, await cluster.Tally.Read());
        await cluster.DisposeAsync();
        Assert.False(Directory.Exists(Path.GetDirectoryName(folder)));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Calls_succeed_at_once_after_each_leader_is_killed_and_after_it_is_back()
    {
        await using var cluster = await DeployAsync(3);
        var notes = Enumerable.Range(0, 12).Select(key => cluster.Client.GetGrain<INoteGrain>(key)).ToList();
        for (var round = 1; round <= 3; round++)
        {
            await Task.WhenAll(notes.Select(note => note.Write($"round {round}")));
            var leader = await cluster.Replicas.GetLeaderAsync();
            var term = leader.Status().Term;

            var killed = await cluster.Replicas.KillLeaderAsync();

            Assert.DoesNotContain(killed, cluster.Silos);
            Assert.True((await cluster.Replicas.GetLeaderAsync()).Status().Term > term);
            Assert.Equal(round, await cluster.Tally.Add(1));
            Assert.All(await Task.WhenAll(notes.Select(note => note.Read())), text => Assert.Equal($"round {round}", text));

            // Both ways bring the killed member back.
            await (round == 2 ? cluster.AddAsync(1) : cluster.RestartAsync(killed));
            Assert.Equal(3, cluster.Silos[^1].Status().Members.Count);
            Assert.Equal(round, await cluster.Silos[^1].Tally().Read(ReadConsistency.Stale));
        }
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_separated_leader_serves_only_old_data_until_it_is_healed()
    {
        await using var cluster = await DeployAsync(3, options => options.ReadTimeout = TimeSpan.FromSeconds(2));
        var alone = await cluster.Replicas.GetLeaderAsync();
        await alone.Tally().Add(1);

        cluster.Replicas.Separate(alone);

        var leader = await cluster.Replicas.GetLeaderAsync();
        Assert.NotSame(alone, leader);
        Assert.Equal(2, await leader.Tally().Add(1));
        await Assert.ThrowsAsync<ReplicationUnavailableException>(async () => await alone.Tally().Read());
        Assert.Equal(1, await alone.Tally().Read(ReadConsistency.Stale));
        await RefusedAsync<InvalidOperationException>("no majority", () => cluster.Replicas.KillLeaderAsync());

        cluster.Replicas.Separate(leader);
        await RefusedAsync<InvalidOperationException>("Heal()", () => cluster.Replicas.GetLeaderAsync());

        cluster.Replicas.Heal();
        await cluster.Replicas.GetLeaderAsync();
        Assert.Equal(3, await alone.Tally().Add(1));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Added_silos_become_voters_and_the_data_survives_the_loss_of_each_disk()
    {
        await using var cluster = await DeployAsync(1, options => options.Groups.Add("second"));
        await cluster.Tally.Add(7);

        await cluster.AddAsync(2);

        Assert.Equal(3, (await cluster.Replicas.GetLeaderAsync("second")).Status("second").Voters());
        foreach (var silo in cluster.Silos)
        {
            var marker = Path.Combine(silo.Folder(), "marker");
            await File.WriteAllTextAsync(marker, "");
            var repaired = await cluster.Replicas.WipeDiskAsync(silo);
            Assert.False(File.Exists(marker));
            Assert.Equal(7, await repaired.Tally().Read(ReadConsistency.Stale));
        }

        Assert.Equal(8, await cluster.Tally.Add(1));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task After_all_silos_were_killed_one_alone_is_refused_and_all_together_have_the_data()
    {
        await using var cluster = await DeployAsync(3);
        await cluster.Tally.Add(7);
        foreach (var silo in cluster.Silos)
            await cluster.KillAsync(silo);

        await RefusedAsync<InvalidOperationException>("several silos at once", () => cluster.AddAsync(1));
        await cluster.AddAsync(3);

        Assert.Equal(7, await cluster.Tally.Read());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Mistakes_are_refused_with_the_remedy_and_change_nothing()
    {
        await using var cluster = Build(2);
        var replicas = cluster.Replicas;
        await RefusedAsync<InvalidOperationException>("DeployAsync()", () => replicas.GetLeaderAsync());
        await cluster.DeployAsync();
        var old = cluster.Silos[1];
        await cluster.RestartAsync(old);

        await RefusedAsync<InvalidOperationException>("three silos", () => replicas.KillLeaderAsync());
        var voter = await replicas.GetLeaderAsync();
        await RefusedAsync<InvalidOperationException>("three silos", () => replicas.WipeDiskAsync(voter));
        await RefusedAsync<ArgumentException>("no group 'typo'", () => replicas.GetLeaderAsync("typo"));
        await RefusedAsync<ArgumentException>("new handle", () => replicas.WipeDiskAsync(old));
        Assert.Throws<ArgumentException>(() => replicas.Separate());
        Assert.Throws<ArgumentException>(() => replicas.Separate(cluster.Silos));

        Assert.Equal(1, await cluster.Tally.Add(1));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_invalid_option_on_one_silo_fails_the_start_of_all()
    {
        var silos = 0;
        await using var cluster = Build(3, options => options.MaxVoters = Interlocked.Increment(ref silos) == 2 ? 4 : 3);

        await RefusedAsync<ReplicationConfigurationException>("MaxVoters", cluster.DeployAsync);
    }

    protected static async Task RefusedAsync<TError>(string text, Func<Task> call)
        where TError : Exception => Assert.Contains(text, (await Assert.ThrowsAsync<TError>(call)).Message, StringComparison.Ordinal);

    protected abstract AnyCluster Build(short silos, Action<RaftReplicationOptions>? configure = null);

    protected async Task<AnyCluster> DeployAsync(short silos, Action<RaftReplicationOptions>? configure = null)
    {
        var cluster = Build(silos, options =>
        {
            // On a busy machine, an election can take longer than the default limits. Orleans waits for 30 s.
            options.ReadTimeout = options.ProposalTimeout = TimeSpan.FromSeconds(20);
            configure?.Invoke(options);
        });
        await cluster.DeployAsync();
        return cluster;
    }
}

public sealed class InProcessTestClusterTests : ClusterContract
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Clusters_that_run_at_the_same_time_have_their_own_data()
    {
        var totals = await Task.WhenAll(Enumerable.Range(1, 3).Select(async amount =>
        {
            await using var cluster = await DeployAsync(1);
            return await cluster.Tally.Add(amount);
        }));

        Assert.Equal([1, 2, 3], totals);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_settings_of_production_work_and_a_client_gets_its_access()
    {
        var builder = new InProcessTestClusterBuilder(3).AddRaftReplication().AddRaftReplication()
            .ConfigureClient(client => client.AddRaftReplication())
            .ConfigureSilo((_, silo) => silo.UseRaftClustering().UseLibp2pTransport().AddRaftReplication(options =>
            {
                options.DataDirectory = "production";
                options.Discovery = ["localhost:1"];
                options.ClusterSecret = "the secret of the production";
                options.DisposableDataDirectory = true;
                options.RequireExistingCluster = true;
                options.Shards["orders"] = new() { Count = 2 };
            }));
        await using var cluster = new AnyCluster(builder.Build());
        await cluster.DeployAsync();
        await cluster.Tally.Add(7);

        await cluster.Replicas.KillLeaderAsync("orders.1");

        var state = new StateReference<Tally>(cluster.Tally.GetGrainId(), "tally");
        Assert.Equal(7, (await cluster.Client.ServiceProvider.GetRequiredService<IReplicationGroup>().GetState(state).ReadAsync()).Total);
        Assert.False(Directory.Exists("production"));
    }

    [Fact]
    public async Task A_builder_serves_only_one_cluster()
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        await using var first = new AnyCluster(builder.Build());
        await first.DeployAsync();

        await using (var second = builder.Build())
            await RefusedAsync<InvalidOperationException>("a new builder", () => second.DeployAsync());

        Assert.Equal(1, await first.Tally.Add(1));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_error_about_a_folder_in_use_names_the_call_on_the_builder()
    {
        await using var first = await DeployAsync(1);
        await using var second = new InProcessTestClusterBuilder(1)
            .ConfigureSilo((_, silo) => silo.AddRaftReplication(options => options.DataDirectory = first.Silos[0].Folder())).Build();

        await RefusedAsync<ReplicationConfigurationException>("Orleans.Replication.Testing", () => second.DeployAsync());
    }

    [Fact]
    public async Task A_cluster_without_the_call_on_its_builder_has_no_replicas()
    {
        await using var cluster = new InProcessTestClusterBuilder().Build();

        Assert.Contains("on the builder", Assert.Throws<InvalidOperationException>(cluster.GetReplicas).Message, StringComparison.Ordinal);
    }

    protected override AnyCluster Build(short silos, Action<RaftReplicationOptions>? configure = null) => new(
        new InProcessTestClusterBuilder(silos).AddRaftReplication(configure)
            .ConfigureSilo((_, silo) => silo.AddRaftGrainStorageAsDefault()).Build());
}

[Trait("Takes", "long")]
public sealed class TestClusterTests : ClusterContract
{
    [Fact]
    public async Task A_builder_serves_only_one_cluster()
    {
        var builder = new TestClusterBuilder(1).AddRaftReplication();
        await using var first = builder.Build();

        Assert.Contains("a new builder", Assert.Throws<InvalidOperationException>(builder.Build).Message, StringComparison.Ordinal);
    }

    protected override AnyCluster Build(short silos, Action<RaftReplicationOptions>? configure = null) =>
        new(new TestClusterBuilder(silos).AddRaftReplication(configure).AddSiloBuilderConfigurator<Storage>().Build());

    private sealed class Storage : ISiloConfigurator
    {
        public void Configure(ISiloBuilder siloBuilder) => siloBuilder.AddRaftGrainStorageAsDefault();
    }
}
