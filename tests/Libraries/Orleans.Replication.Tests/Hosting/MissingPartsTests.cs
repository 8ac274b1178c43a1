using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Architecture;
using Orleans.Replication.Tests.Cluster.Stores;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Storage;
using Orleans.TestingHost;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>
/// A silo refuses or warns while an internal part of Orleans is missing. <see cref="WebServerFirstTests"/> has those of
/// the host.
/// </summary>
[Trait("Takes", "medium")]
public sealed class MissingPartsTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public static TheoryData<string> OfSystemStates => [.. NamesOf(typeof(SystemStates))];

    public static TheoryData<string> OfTimers => [.. NamesOf(typeof(TimerTicks))];

    public static TheoryData<string> WithFallback => [.. NamesOf(typeof(SystemStates), typeof(SiloEnd))];

    public static TheoryData<string> OfOtherFeatures =>
        [.. NamesOf(typeof(TimerTicks), typeof(HostedServices), typeof(TestClusterPorts))];

    public void Dispose() => _folder.Dispose();

    [Theory, MemberData(nameof(OfOtherFeatures))]
    [Trait("Takes", "long")]
    public async Task A_silo_without_the_feature_works_and_does_not_warn(string part) =>
        Assert.Empty((await RunAsync(part, DeclineDirectory)).Warnings);

    [Theory, MemberData(nameof(WithFallback))]
    public async Task A_silo_with_a_fallback_works_and_warns(string part) => (await RunAsync(part)).AssertWarned();

    [Theory, MemberData(nameof(OfTimers))]
    public async Task A_directory_refuses_unless_its_lease_is_off(string part)
    {
        await AssertRefusesAsync(part, _ => { });
        await AssertRefusesAsync(part, silo => DeclineDirectory(silo.AddRaftGrainDirectory("raft")));
        await RunAsync(part, silo =>
            silo.AddRaftGrainDirectory("raft").AddRaftReplication(options => options.ActivationLease = TimeSpan.Zero));
    }

    [Theory, MemberData(nameof(OfSystemStates))]
    public async Task A_move_of_states_refuses(string part)
    {
        await AssertRefusesAsync(part, silo => silo.AddMemoryGrainStorage("other").MoveStatesTo("Default", "other"));
        await AssertRefusesAsync(part, silo => StateMigrationIn.Add(silo.Services, "Default", null, (services, _) =>
            new FakeStates(OldKeys.AdoNet) { Serializer = services.GetRequiredService<IGrainStorageSerializer>() }));
    }

    [Fact]
    public async Task A_failed_start_still_ends_with_its_own_error()
    {
        var missing = new MissingPart(NamesOf(typeof(SiloEnd)).Single());
        await using var silo = Create(missing, silo => silo.AddStartupTask(
            (_, _) => throw new InvalidDataException("The application has a bug."), ServiceLifecycleStage.ApplicationServices));
        await Assert.ThrowsAsync<InvalidDataException>(() => silo.StartAsync(TestContext.Current.CancellationToken));
        missing.AssertWarned();
    }

    [Fact]
    public async Task A_silo_that_cannot_be_stopped_ends_its_loops_when_it_is_disposed()
    {
        var silo = Create(new MissingPart(NamesOf(typeof(SiloEnd)).Single()), silo => silo
            .AddStartupTask((_, _) => throw new InvalidDataException(), ServiceLifecycleStage.ApplicationServices)
            .Services.AddSingleton<SlowLoop>()
            .AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(services => services.GetRequiredService<SlowLoop>()));
        var loop = silo.Services.GetRequiredService<SlowLoop>();

        await using (silo)
            await Assert.ThrowsAsync<InvalidDataException>(() => silo.StartAsync(TestContext.Current.CancellationToken));

        Assert.True(loop.HasEnded);
    }

    [Fact]
    public async Task A_test_cluster_works_and_warns_that_it_keeps_its_folders()
    {
        var missing = new MissingPart(NamesOf(typeof(TestClusterPorts)).Single());
        var builder = new InProcessTestClusterBuilder(1);
        RaftTestClusterExtensions.AddGroup(builder, missing.Parts);
        builder.AddRaftReplication().ConfigureSilo((_, silo) => missing.AddTo(silo.UseSmallCaches().Services));
        string folder;
        await using (var cluster = builder.Build())
        {
            await cluster.DeployAsync(TestContext.Current.CancellationToken);
            folder = cluster.Silos[0].ServiceProvider.GetRequiredService<IOptions<RaftReplicationOptions>>()
                .Value.DataDirectory!;
        }

        Assert.True(Directory.Exists(folder));
        missing.AssertWarned();
    }

    [Fact]
    public void A_test_cluster_refuses_to_keep_its_directory()
    {
        var part = NamesOf(typeof(TestClusterDirectory)).Single();
        var options = new InProcessTestClusterBuilder(1).Options;

        var error = Assert.Throws<NotSupportedException>(() => TestClusterDirectory.TurnOff(new MissingPart(part).Parts, options));

        Assert.Contains(part, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_public_class_of_the_ADO_NET_provider_is_recognized_by_its_name() =>
        Assert.True(SharedRows.AreCommonIn((IGrainStorage)RuntimeHelpers.GetUninitializedObject(typeof(AdoNetGrainStorage))));

    private static void DeclineDirectory(ISiloBuilder silo) => silo.UseRaftClustering(options => options.UseRaftDirectory = false);

    private static IEnumerable<string> NamesOf(params Type[] owners) =>
        InternalPartsTests.PartsOf(owners).Select(part => part.Name);

    private TestSilo Create(MissingPart missing, Action<ISiloBuilder>? configure) => TestSilo.Create(silo =>
    {
        silo.UseRaftClustering().AddRaftReplication(options => options.DataDirectory = _folder.Sub("0"))
            .AddRaftGrainStorageAsDefault();
        missing.AddTo(silo.Services);
        configure?.Invoke(silo);
    });

    private async Task<MissingPart> RunAsync(string part, Action<ISiloBuilder>? configure = null)
    {
        var missing = new MissingPart(part);
        await using var silo = Create(missing, configure);
        await silo.StartAsync(TestContext.Current.CancellationToken);
        var vault = silo.Grains.GetGrain<IVaultGrain>("1");
        await vault.SetAsync(7);
        Assert.Equal(7, await vault.GetAsync());
        return missing;
    }

    private async Task AssertRefusesAsync(string part, Action<ISiloBuilder> configure)
    {
        var missing = new MissingPart(part);
        await using var silo = Create(missing, configure);
        await missing.AssertRefusesAsync(() => silo.StartAsync(TestContext.Current.CancellationToken));
    }

    /// <summary>Needs a moment to end after it is cancelled, like a loop that is writing a file.</summary>
    private sealed class SlowLoop(LifecycleLoops loops) : ILifecycleParticipant<ISiloLifecycle>
    {
        public bool HasEnded { get; private set; }

        public void Participate(ISiloLifecycle observer) =>
            loops.Subscribe(observer, nameof(SlowLoop), ReplicationStages.Host, RunAsync);

        private async Task RunAsync(CancellationToken stopping)
        {
            await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await Task.Delay(TimeSpan.FromMilliseconds(200), CancellationToken.None);
            HasEnded = true;
        }
    }
}
