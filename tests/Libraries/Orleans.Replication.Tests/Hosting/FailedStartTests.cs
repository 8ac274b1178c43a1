using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Hosting;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>After a failure or Ctrl+C at any stage of the start, the program ends, and the other silos go on.</summary>
[Trait("Takes", "long")]
public sealed class FailedStartTests(FailedStartTests.TwoOfThree running) : IClassFixture<FailedStartTests.TwoOfThree>
{
    /// <summary>Stands for a hosted service that starts after the silo, such as the web server.</summary>
    private const int AfterSilo = int.MaxValue;

    /// <summary>Orleans repeats a failed change of its status for a minute.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(40);

    private static readonly int[] Stages =
    [
        ServiceLifecycleStage.First, ReplicationStages.Host, ServiceLifecycleStage.RuntimeInitialize,
        ServiceLifecycleStage.RuntimeServices, ServiceLifecycleStage.RuntimeGrainServices,
        ServiceLifecycleStage.AfterRuntimeGrainServices, ReplicationStages.CatchUp,
        ServiceLifecycleStage.ApplicationServices, ServiceLifecycleStage.BecomeActive, ServiceLifecycleStage.Active,
        AfterSilo,
    ];

    private readonly SiloCluster _cluster = running.Cluster;

    public static MatrixTheoryData<int, bool> StagesAndCauses => new(Stages, [false, true]);

    [Theory]
    [MemberData(nameof(StagesAndCauses))]
    public async Task Run_ends_and_the_other_silos_go_on(int stage, bool isCancelled)
    {
        var host = Build(_cluster, 2, stage, isCancelled);
        var address = AddressOf(host);

        await AssertFailsAsync(Task.Run(() => host.RunAsync()), isCancelled);

        await AssertOthersGoOnAsync(address);
    }

    [Theory]
    [MemberData(nameof(StagesAndCauses))]
    public async Task A_failed_start_has_left_the_cluster_and_its_host_can_be_disposed(int stage, bool isCancelled)
    {
        var host = Build(_cluster, 2, stage, isCancelled);

        await AssertFailsAsync(host.StartAsync(), isCancelled);

        await AssertOthersGoOnAsync(AddressOf(host));
        await Task.Run(host.Dispose).WaitAsync(Limit);
    }

    [Theory]
    [InlineData(ServiceLifecycleStage.ApplicationServices)]
    [InlineData(AfterSilo)]
    public async Task A_program_may_stop_its_host_after_a_failed_start(int stage)
    {
        var host = Build(_cluster, 2, stage, isCancelled: false);
        await AssertFailsAsync(host.StartAsync(), isCancelled: false);

        await host.StopAsync().WaitAsync(Limit);

        await host.DisposeInTimeAsync().WaitAsync(Limit);
    }

    [Fact]
    public async Task A_host_that_is_disposed_without_a_stop_leaves_the_cluster()
    {
        var host = _cluster.Build(2);
        var address = AddressOf(host);
        await host.StartInTimeAsync();

        await host.DisposeInTimeAsync().WaitAsync(Limit);

        await AssertOthersGoOnAsync(address);
    }

    [Fact]
    public async Task Run_ends_although_a_part_of_the_application_never_stops()
    {
        const int Stage = ServiceLifecycleStage.ApplicationServices;
        var never = new TaskCompletionSource();
        await using var cluster = new SiloCluster(1, silo => silo.Services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(
            new Part(Stage, _ => Task.CompletedTask, _ => never.Task)));
        var host = Build(cluster, 0, Stage, isCancelled: false);

        await AssertFailsAsync(Task.Run(() => host.RunAsync()), isCancelled: false);

        never.SetResult();
    }

    /// <summary>The last silo cannot record its end. Ctrl+C comes while it starts the stages after the given one.</summary>
    [Theory]
    [InlineData(ServiceLifecycleStage.RuntimeServices)]
    [InlineData(ServiceLifecycleStage.RuntimeGrainServices + 1)]
    [InlineData(ReplicationStages.ChecksBegin)]
    [InlineData(ServiceLifecycleStage.BecomeActive - 1)]
    public async Task Run_ends_at_Ctrl_C_without_a_majority(int stage)
    {
        await using var cluster = await SiloCluster.CreateAsync(3);
        await cluster.StopAsync(2);
        await cluster.StopAsync(1);
        var alone = new TaskCompletionSource();
        var host = cluster.Build(1, silo => silo.AddStartupTask(StopOtherAsync, stage));
        var lifetime = host.Services.GetRequiredService<IHostApplicationLifetime>();
        var run = Task.Run(() => host.RunAsync());
        await await Task.WhenAny(alone.Task, run).WaitAsync(2 * Limit);

        // The silo reports no wait that is common to these stages.
        await Task.WhenAny(run, Task.Delay(TimeSpan.FromSeconds(1)));
        lifetime.StopApplication();

        await AssertFailsAsync(run, isCancelled: true);

        async Task StopOtherAsync(IServiceProvider services, CancellationToken cancellationToken)
        {
            await cluster.StopAsync(0);
            alone.SetResult();
        }
    }

    private static SiloAddress AddressOf(IHost host) => host.Services.GetRequiredService<ILocalSiloDetails>().SiloAddress;

    private static IHost Build(SiloCluster cluster, int number, int stage, bool isCancelled) => cluster.Build(number, silo =>
    {
        if (stage == AfterSilo)
            silo.Services.AddHostedService(services => new Part(stage, token => FailAsync(services, token), _ => Task.CompletedTask));
        else
            silo.AddStartupTask(FailAsync, stage);

        Task FailAsync(IServiceProvider services, CancellationToken cancellationToken)
        {
            if (!isCancelled)
                throw new InvalidDataException("The application has a bug.");

            // The console's lifetime does this at Ctrl+C.
            services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
            return Task.Delay(Timeout.Infinite, cancellationToken);
        }
    });

    private static Task AssertFailsAsync(Task start, bool isCancelled) => isCancelled
        ? HostLimits.AssertCancelledAsync(start.WaitAsync(Limit))
        : Assert.ThrowsAsync<InvalidDataException>(() => start.WaitAsync(Limit));

    private async Task AssertOthersGoOnAsync(SiloAddress failed)
    {
        // The silo has recorded its end itself. No other silo had to vote against it.
        if ((await _cluster.ReadTableAsync(0)).TryGet(failed)?.Item1 is { } row)
        {
            Assert.Equal(SiloStatus.Dead, row.Status);
            Assert.All(row.SuspectTimes ?? [], vote => Assert.Equal(failed, vote.Item1));
            await Wait.UntilAsync("the others know it", () => Task.FromResult(HasEnded(0) && HasEnded(1)));
        }

        var grains = Enumerable.Range(0, 6).Select(i => _cluster.Grains(i % 2).GetGrain<IVaultGrain>($"{failed} {i}"));
        await Task.WhenAll(grains.Select(grain => grain.SetAsync(1)));

        bool HasEnded(int observer) => _cluster.StatusSeenBy(observer, failed) is SiloStatus.Dead or SiloStatus.None;
    }

    /// <summary>A cluster whose third silo is stopped.</summary>
    public sealed class TwoOfThree : IAsyncLifetime
    {
        internal SiloCluster Cluster { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            Cluster = await SiloCluster.CreateAsync(3);
            await Cluster.StopAsync(2);
        }

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }

    private sealed class Part(int stage, Func<CancellationToken, Task> start, Func<CancellationToken, Task> stop)
        : ILifecycleParticipant<ISiloLifecycle>, IHostedService
    {
        public void Participate(ISiloLifecycle observer) => observer.Subscribe(nameof(Part), stage, start, stop);

        public Task StartAsync(CancellationToken cancellationToken) => start(cancellationToken);

        public Task StopAsync(CancellationToken cancellationToken) => stop(cancellationToken);
    }
}
