using Microsoft.Extensions.DependencyInjection;
using Orleans.Core.Internal;
using Orleans.Replication.Providers.Transactions;
using Orleans.Runtime.GrainDirectory;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// A message of Orleans' transactions reaches an activation that does not know the transaction. Both grains must still
/// end with the same numbers. The left grain decides, and each silo has its own activations, as after a fault of the directory.
/// </summary>
internal static class WholeTransactions
{
    private const string Left = "left";
    private const string Right = "right";

    [Scenario]
    public static Task An_outdated_activation_confirms_nothing(Simulation sim) =>
        ConfirmAtOutdatedAsync(new(sim, usesGrainStorage: false));

    [Scenario]
    public static Task An_outdated_activation_confirms_nothing_in_grain_storage(Simulation sim) =>
        ConfirmAtOutdatedAsync(new(sim, usesGrainStorage: true));

    [Scenario]
    public static Task An_outdated_activation_aborts_nothing(Simulation sim) =>
        AskOutdatedAsync(new(sim, usesGrainStorage: false));

    [Scenario]
    public static Task An_outdated_activation_aborts_nothing_in_grain_storage(Simulation sim) =>
        AskOutdatedAsync(new(sim, usesGrainStorage: true));

    [Scenario]
    public static Task A_current_activation_answers_and_stays(Simulation sim) =>
        AskCurrentAsync(new(sim, usesGrainStorage: false));

    [Scenario]
    public static Task A_current_activation_answers_and_stays_in_grain_storage(Simulation sim) =>
        AskCurrentAsync(new(sim, usesGrainStorage: true));

    [Scenario]
    public static async Task A_late_request_does_not_commit_what_was_called_aborted(Simulation sim)
    {
        var halves = new Halves(sim, usesGrainStorage: false) { Late = nameof(ITransactionManagerExtension.PrepareAndCommit) };
        var (a, _) = await halves.StartAsync();
        var adding = TryAsync(a, half => half.Add(1), Left, Right);
        await ReloadRightAsync(sim, a);
        await halves.RequireAfterRestartAsync(await adding is null ? [1] : []);
    }

    [Scenario]
    public static Task A_cascading_abort_undoes_no_later_transaction(Simulation sim) =>
        CommitAfterAbortsAsync(new(sim, usesGrainStorage: false));

    [Scenario]
    public static Task A_cascading_abort_undoes_no_later_transaction_in_grain_storage(Simulation sim) =>
        CommitAfterAbortsAsync(new(sim, usesGrainStorage: true));

    [Scenario]
    public static async Task An_aborted_state_does_not_return_after_the_commit_below_it(Simulation sim)
    {
        var (a, _) = await new Halves(sim, usesGrainStorage: false).StartAsync();
        var (before, after) = await a.CallAsync(async services =>
        {
            var factory = RaftTransactionalStateStorageFactory.Create(services, "Default");
            var storage = factory.Create<Numbers>("numbers", GrainId.Create("half", Right));
            await storage.Store(null, new(), [Prepared(1, 5), Prepared(2, 5), Prepared(3, 1), Prepared(4, 2)], null, null);
            var loaded = await storage.Load();
            await storage.Store(loaded.ETag, loaded.Metadata, [], commitUpTo: 2, abortAfter: null);
            var reloaded = await storage.Load();
            return (loaded.PendingStates.Count, reloaded.PendingStates.Count);
        });
        sim.Require(before == 2 && after == 0, $"{before} states were prepared before the commit, and {after} after it.");

        static PendingTransactionState<Numbers> Prepared(int sequence, int second) => new()
        {
            SequenceId = sequence,
            TransactionId = $"{sequence}",
            TimeStamp = DateTime.UnixEpoch.AddSeconds(second),
            State = new(),
        };
    }

    private static async Task CommitAfterAbortsAsync(Halves halves)
    {
        var sim = halves.Sim;
        var (a, _) = await halves.StartAsync();

        // The right grain decides one transaction, and prepares another one behind it. The third grain aborts both.
        halves.PreparesLate = "third";
        var first = TryAsync(a, half => half.Add(1), Right, "third");
        await sim.Delay(Seconds(1));
        var behind = TryAsync(a, half => half.Add(2), "fourth", Right);
        await sim.Delay(Seconds(1));
        await DeactivateAsync(a, "third");
        sim.Require(await first is not null && await behind is not null, "Both transactions should have been aborted.");
        await sim.Delay(Seconds(1));

        halves.Late = nameof(ITransactionalResourceExtension.Confirm);
        await RunAsync(a, half => half.Add(3), Left, Right);
        await ReloadRightAsync(sim, a);
        await halves.RequireAfterRestartAsync([3]);
    }

    private static async Task ConfirmAtOutdatedAsync(Halves halves)
    {
        var (a, b) = await halves.StartAsync();
        halves.HomeOfLeft = await a.CallAsync(services => Task.FromResult(AddressOf(services)));
        await RunAsync(a, half => half.Read(), Left, Right);
        await RunAsync(b, half => half.Add(1), Left, Right);
        await halves.RequireAfterRestartAsync([1]);
    }

    private static async Task AskOutdatedAsync(Halves halves)
    {
        var (a, b) = await halves.StartAsync();
        halves.Late = nameof(ITransactionalResourceExtension.Confirm);
        await RunAsync(b, half => half.Read(), Left);
        await RunAsync(a, half => half.Add(1), Left, Right);

        // A new activation asks for the outcome of the transaction that it finds prepared.
        await TryAsync(b, half => half.Read(), Right);
        await halves.RequireAfterRestartAsync([1]);
    }

    private static async Task AskCurrentAsync(Halves halves)
    {
        var (a, _) = await halves.StartAsync();

        // The question comes first during a commit, and then after one.
        halves.Late = nameof(ITransactionManagerExtension.Prepared);
        await Task.WhenAll(RunAsync(a, half => half.Add(1), Left, Right), ReloadRightAsync(halves.Sim, a));
        halves.Late = nameof(ITransactionalResourceExtension.Confirm);
        await Task.WhenAll(RunAsync(a, half => half.Add(2), Left, Right), ReloadRightAsync(halves.Sim, a));
        await RunAsync(a, half => half.Read(), Left, Right);
        halves.Sim.Require(halves.Activations == 4, $"Two grains and two reloads have needed {halves.Activations} activations.");
        await halves.RequireAfterRestartAsync([1, 2]);
    }

    private static async Task ReloadRightAsync(Simulation sim, Node node)
    {
        await sim.Delay(Seconds(1));
        await DeactivateAsync(node, Right);
        await sim.Delay(Seconds(1));
        await TryAsync(node, half => half.Read(), Right);
    }

    private static Task<bool> DeactivateAsync(Node node, string key) => node.CallAsync(async services =>
    {
        await Half(services, key).AsReference<IGrainManagementExtension>().DeactivateOnIdle();
        return true;
    });

    /// <summary>Calls the grains in one transaction.</summary>
    private static Task<bool> RunAsync(Node node, Func<IHalf, Task> call, params string[] keys) => node.CallAsync(async services =>
    {
        await services.GetRequiredService<ITransactionClient>().RunTransaction(TransactionOption.Create, async () =>
        {
            foreach (var key in keys)
                await call(Half(services, key));
        });
        return true;
    });

    /// <returns>The failure, or null.</returns>
    private static async Task<string?> TryAsync(Node node, Func<IHalf, Task> call, params string[] keys)
    {
        try
        {
            await RunAsync(node, call, keys);
            return null;
        }
        catch (Orleans.Transactions.OrleansTransactionException e)
        {
            return e.Message;
        }
    }

    private static IHalf Half(IServiceProvider services, string key) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<IHalf>(key);

    private static SiloAddress AddressOf(IServiceProvider services) =>
        services.GetRequiredService<ILocalSiloDetails>().SiloAddress;

    /// <summary>Two silos, and the faults between them.</summary>
    private sealed class Halves(Simulation sim, bool usesGrainStorage)
    {
        private Deployment? _deployment;

        public Simulation Sim => sim;

        /// <summary>The method whose calls take five seconds to arrive.</summary>
        public string? Late { get; set; }

        /// <summary>The key of a grain whose requests to prepare take five seconds to arrive.</summary>
        public string? PreparesLate { get; set; }

        /// <summary>The silo of the left grain; null if each silo has its own.</summary>
        public SiloAddress? HomeOfLeft { get; set; }

        public int Activations { get; set; }

        public async Task<(Node A, Node B)> StartAsync()
        {
            var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, HasWorker = true, More = AddTo }, []);
            await world.StartAsync();
            _deployment = world.Deployment;
            return (_deployment.Nodes[0], _deployment.Nodes[1]);
        }

        public async Task RequireAfterRestartAsync(int[] expected)
        {
            await sim.Delay(Seconds(10));
            (Late, HomeOfLeft) = (null, null);
            await _deployment!.StartAsync();
            foreach (var key in (string[])[Right, Left])
            {
                int[] read = [];
                var failure = await Patience.RetryAsync(
                    sim, () => TryAsync(_deployment.Nodes[0], async half => read = await half.Read(), key));
                sim.Require(failure is null, $"The {key} grain does not answer: {failure}");
                var text = $"The {key} grain has [{string.Join(' ', read)}], not [{string.Join(' ', expected)}].";
                sim.Require(read.SequenceEqual(expected), text);
            }
        }

        private void AddTo(ISiloBuilder silo)
        {
            var factories = silo.Services.Where(one => one.ServiceType == typeof(ITransactionalStateStorageFactory));
            foreach (var factory in usesGrainStorage ? factories.ToList() : [])
                silo.Services.Remove(factory);
            silo.Services.AddSingleton<IGrainDirectoryResolver>(services => new SplitDirectory(
                "half", grain => (grain.Key.ToString() == Left ? HomeOfLeft : null) ?? AddressOf(services), () => Activations++));
            silo.AddIncomingGrainCallFilter(async call =>
            {
                if (call.MethodName == Late && call.TargetId.Key.ToString() == Left)
                    await Task.Delay(Seconds(5));
                await call.Invoke();
            });
            silo.AddOutgoingGrainCallFilter(async call =>
            {
                if (call.MethodName == "Prepare" && call.TargetId.Key.ToString() == PreparesLate)
                    await Task.Delay(Seconds(5));

                // A call that waited in the right grain would delay its deactivation.
                if (call.MethodName == Late && call.TargetId.Key.ToString() == Right)
                    await Task.Delay(Seconds(5));
                await call.Invoke();
            });
        }
    }
}
