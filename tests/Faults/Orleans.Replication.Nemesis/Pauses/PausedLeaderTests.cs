using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Versions;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Pauses;

/// <summary>
/// The leader is paused (SIGSTOP) until its successor has acknowledged writes, and continues under reads and writes.
/// All silos delay threads at their awaits, which widens the moments between the steps of a step-down (SAFETY 27).
/// </summary>
[Trait("Takes", "medium")]
public sealed class PausedLeaderTests(ITestOutputHelper output)
{
    /// <summary>Each round has its own keys and its own check. That bounds the memory and the checker's time.</summary>
    private const int PausesInRound = 6;

    /// <summary>A restart takes as long as several pauses, so only the second round and few later ones begin with one.</summary>
    private const int RoundsPerRestart = 5;

    /// <summary>The most steps in which a resumed leader gets further reads. A step takes <see cref="ReadInterval"/>.</summary>
    private const int MaxReadSteps = 100;

    private static readonly TimeSpan ReadInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan AddInterval = TimeSpan.FromMilliseconds(50);

    private readonly DelayedSilos _delays = new(NemesisSettings.Seed);
    private readonly LeaderWatch _leaders = new();
    private readonly HashSet<int> _pausedProcesses = [];
    private readonly List<string> _staleReads = [];
    private readonly List<string> _violations = [];
    private int _pauses;
    private int _clients;
    private int? _firstStalePause;
    private long _reads;
    private long _writes;
    private long _unknownIncrements;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_paused_leader_gives_no_stale_read_and_repeats_no_write_when_its_threads_are_late()
    {
        output.WriteLine($"NEMESIS_SEED={NemesisSettings.Seed}");
        var build = NemesisSettings.PausedCommit is { } commit ? await EarlierBuild.GetAsync(commit, Cancelled) : null;
        var folder = Directory.CreateTempSubdirectory("orleans-replication-paused-");
        try
        {
            await using var cluster = await KeyValueCluster.StartAsync(
                folder.FullName, program: build?.KeyValue, prepare: _delays.Prepare, cancellationToken: Cancelled);
            await RunAsync(cluster, folder.FullName);
            string[] faults = [.. _staleReads.Distinct().Take(10), .. _violations.Take(10), .. _leaders.Conflicts.Take(10)];
            Assert.True(faults.Length == 0, string.Join('\n', faults));
        }
        catch
        {
            await Console.Out.WriteLineAsync(
                $"The data and the logs (NEMESIS_SEED={NemesisSettings.Seed}) are in {folder.FullName}.");
            throw;
        }

        folder.Delete(recursive: true);
    }

    private async Task RunAsync(KeyValueCluster cluster, string folder)
    {
        var clock = Stopwatch.StartNew();
        try
        {
            for (var number = 0; _pauses < NemesisSettings.Pauses; number++)
            {
                if (number % RoundsPerRestart == 1)
                    await LetFreshProcessLeadAsync(cluster, cluster.Silos[number % cluster.Silos.Count]);
                var (round, delays) = (new Round(number), _delays.DelayCount);
                await PauseUnderLoadAsync(cluster, round);
                await CheckAsync(cluster, round, Path.Combine(folder, $"history-{number}.txt"));
                _delays.AssertDelayedSince(delays);
            }
        }
        finally
        {
            await PrintFiguresAsync(clock.Elapsed);
        }
    }

    /// <summary>A process compiles its step-down when it first runs it, so the first one is the slowest.</summary>
    private static async Task LetFreshProcessLeadAsync(KeyValueCluster cluster, KeyValueSilo silo)
    {
        silo.Kill();
        await cluster.HealAsync(Cancelled);
        await cluster.MoveLeadershipAsync(silo, Cancelled);
    }

    private async Task PauseUnderLoadAsync(KeyValueCluster cluster, Round round)
    {
        await using var load = new Load();
        load.Add(stop => round.Counter.RunAsync(cluster.Silos, clients: 6, stop));
        load.Add(stop => round.Batched.RunAsync(cluster.Silos, clients: 12, stop));
        for (var i = 0; i < PausesInRound && _pauses < NemesisSettings.Pauses; i++)
        {
            var clock = Stopwatch.StartNew();

            // This activates the grain on each silo. A leader that has just continued would need too long for that.
            await Task.WhenAll(cluster.Silos.Select(silo => round.Linearizable.BeginAsync(silo, reads: 1, Cancelled)));
            var (leader, term) = await _leaders.WaitForLeaderAsync(cluster.Silos, afterTerm: 0, Cancelled);
            await PauseAsync(leader, term, [.. cluster.Silos.Where(silo => silo != leader)], round, readsEarly: i % 3 == 2);
            round.Registers.BeginEra();
            _pauses++;
            _pausedProcesses.Add(leader.ProcessId);
            if (round.StaleReads.Any())
                _firstStalePause ??= _pauses;
            output.WriteLine(
                $"{DateTime.UtcNow:HH:mm:ss.fff} pause {_pauses}, of {leader} in term {term}, "
                + $"took {clock.ElapsedMilliseconds} ms; {round.StaleReads.Count()} stale reads in this round");
        }
    }

    /// <summary>Pauses a leader until its successor has acknowledged writes, and waits until all silos serve again.</summary>
    /// <remarks>
    /// With <paramref name="readsEarly"/>, reads wait at the leader when it continues. Otherwise they begin when it shows
    /// a later term. Both are needed: a silo queues its reads behind one from the old term, until the step-down is over.
    /// </remarks>
    private async Task PauseAsync(KeyValueSilo leader, long term, KeyValueSilo[] others, Round round, bool readsEarly)
    {
        await using var load = new Load();
        foreach (var silo in readsEarly ? [leader, .. others] : others)
            AddRegisterClients(silo, count: 1);
        await _delays.DrawAsync(leader, others);

        long nextTerm;
        leader.Pause();
        try
        {
            (_, nextTerm) = await _leaders.WaitForLeaderAsync(others, term, Cancelled);
            var goal = round.Registers.WriteCount + 3;
            foreach (var silo in others)
                AddRegisterClients(silo, count: 2);
            await IncrementAsync(others, round.Watched);
            await Eventually.ReachesAsync(() => round.Registers.WriteCount, goal, "writes at the successor", Cancelled);
        }
        finally
        {
            leader.Resume();
        }

        if (!readsEarly)
            await WaitForStatusAsync(leader, status => status.Term > term, "to show a later term");
        AddRegisterClients(leader, count: 3);
        await ReadDuringStepDownAsync(leader, others, nextTerm, round);
        await KeyValueCluster.WaitUntilReadyAsync([leader, .. others], Cancelled);

        // Each client keeps to one silo. Otherwise all of them would soon wait for the paused one.
        void AddRegisterClients(KeyValueSilo silo, int count)
        {
            load.Add(stop => round.Registers.RunAsync([silo], count, stop, first: _clients));
            _clients += count;
        }
    }

    private static async Task IncrementAsync(KeyValueSilo[] others, Increments watched)
    {
        var goal = watched.AcknowledgedCount + others.Length;
        await using var load = new Load();
        load.Add(stop => watched.RunAsync(others, clients: others.Length, stop));
        await Eventually.ReachesAsync(() => watched.AcknowledgedCount, goal, "increments at the successor", Cancelled);
    }

    /// <summary>Begins reads without waiting for earlier ones, so that some arrive in each phase of the step-down.</summary>
    private async Task ReadDuringStepDownAsync(KeyValueSilo old, KeyValueSilo[] others, long nextTerm, Round round)
    {
        var steppedDown = WaitForStatusAsync(
            old,
            status => status.Leader is { } named && (named != old.PeerId || status.Term > nextTerm),
            "to know a later leader");
        List<Task> calls = [steppedDown];
        for (var step = 0; step < MaxReadSteps && !steppedDown.IsCompleted; step++)
        {
            var other = others[step % others.Length];
            calls.Add(round.Linearizable.BeginAsync(old, reads: 1, Cancelled));
            calls.Add(round.ByLease.BeginAsync(step % 3 == 2 ? other : old, reads: 1, Cancelled));
            if (step % 3 == 0)
                calls.Add(_leaders.LookAsync(other, Cancelled));
            await Task.Delay(ReadInterval, Cancelled);
        }

        await Task.WhenAll(calls);
    }

    private Task WaitForStatusAsync(KeyValueSilo silo, Func<Http.SiloStatus, bool> holds, string what) => Eventually.HoldsAsync(
        async token => await _leaders.LookAsync(silo, token) is { } status && holds(status),
        $"{silo} {what}",
        Cancelled,
        Eventually.StartLimit);

    private async Task CheckAsync(KeyValueCluster cluster, Round round, string historyFile)
    {
        await round.Registers.ReadAllAsync(cluster.Silos, Cancelled);
        var violations = round.Registers.FindViolations();
        if (violations.Count > 0)
            round.Registers.Save(historyFile);
        _violations.AddRange(violations);
        _staleReads.AddRange(round.StaleReads);
        _reads += round.Registers.AnsweredCount - round.Registers.WriteCount;
        _reads += round.Linearizable.ReadCount + round.ByLease.ReadCount;
        _writes += round.Registers.WriteCount + round.Counter.AcknowledgedCount + round.Watched.AcknowledgedCount;
        _writes += round.Batched.AcknowledgedCount;
        _unknownIncrements += round.Counter.UnknownCount + round.Watched.UnknownCount + round.Batched.UnknownCount;
        await round.Batched.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        await round.Counter.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        await round.Watched.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        Assert.True(
            round.Registers.WriteCount > 0 && round.Counter.AcknowledgedCount > 0 && round.ByLease.ReadCount > 0,
            "A kind of client got no answer in a whole round.");
        Assert.True(round.Batched.AcknowledgedCount > 0, "No batched increment got an answer in a whole round.");
    }

    private async Task PrintFiguresAsync(TimeSpan time)
    {
        var json = JsonSerializer.Serialize(new
        {
            drill = "paused leaders",
            seed = NemesisSettings.Seed,
            commit = NemesisSettings.PausedCommit,
            seconds = (int)time.TotalSeconds,
            pauses = _pauses,
            firstPausesOfProcesses = _pausedProcesses.Count,
            delays = _delays.DelayCount,
            reads = _reads,
            writes = _writes,
            unknownIncrements = _unknownIncrements,
            staleReads = _staleReads.Count,
            firstStalePause = _firstStalePause,
            violations = _violations.Count,
            termsWithTwoLeaders = _leaders.Conflicts.Count,
        });
        await Console.Out.WriteLineAsync(json);
        output.WriteLine(json);
    }

    /// <summary>Clients that run until this is disposed of.</summary>
    private sealed class Load : IAsyncDisposable
    {
        private readonly CancellationTokenSource _stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        private readonly List<Task> _clients = [];

        public void Add(Func<CancellationToken, Task> run) => _clients.Add(run(_stop.Token));

        public async ValueTask DisposeAsync()
        {
            await _stop.CancelAsync();
            await Task.WhenAll(_clients);
            _stop.Dispose();
        }
    }

    /// <summary>The clients of one round.</summary>
    private sealed class Round
    {
        public Round(int number)
        {
            var watched = $"watched-{number}";
            Registers = new($"register-{number}", NemesisSettings.Seed);
            Counter = new($"counter-{number}", interval: AddInterval) { FinishesCalls = true };

            // The build of another commit may have no batched counters.
            var prefix = NemesisSettings.PausedCommit is null ? Increments.Batched : "";
            Batched = new($"{prefix}crowd-{number}", interval: 2 * AddInterval) { FinishesCalls = true };
            Watched = new(watched, interval: AddInterval) { FinishesCalls = true };
            Linearizable = new(watched, Watched);
            ByLease = new(watched, Watched, "lease");
        }

        public Registers Registers { get; }

        /// <summary>Gets increments on all silos, all the time.</summary>
        public Increments Counter { get; }

        /// <summary>Like <see cref="Counter"/>, with a batched state.</summary>
        public Increments Batched { get; }

        /// <summary>
        /// Gets increments only on the silos that are not paused. An increment on the paused silo would keep the grain
        /// busy there, and its reads would begin only after the step-down.
        /// </summary>
        public Increments Watched { get; }

        public StaleReadWatch Linearizable { get; }

        public StaleReadWatch ByLease { get; }

        public IEnumerable<string> StaleReads => Linearizable.Stale.Select(read => $"A linearizable read is stale: {read}.")
            .Concat(ByLease.Stale.Select(read => $"A read by lease is stale: {read}."));
    }
}
