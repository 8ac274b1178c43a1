using Orleans.Replication.Benchmarks.Databases;
using Orleans.Replication.Benchmarks.Etcd;
using Orleans.Replication.Benchmarks.Growth;
using Orleans.Replication.Benchmarks.Hot;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>Starts the systems that are compared, each with a folder of its own. All run until this object is disposed.</summary>
internal sealed class StorageSystems(string folder, LoadSettings load, Delays delays, TextWriter progress) : IAsyncDisposable
{
    /// <summary>The name of silos with this library and default settings.</summary>
    public const string ThisLibrary = "Orleans.Replication";

    /// <summary>What a comparison of systems can measure, besides the small write on this library and on one Redis.</summary>
    public static readonly string[] Parts =
        ["wait", "postgresql", "reads", "new-keys", "sizes", "etcd", "operations", .. ApplicationCalls.Parts];

    private const string Apply = "ApplyAsync / etcd put";
    private const string Write = "grain storage write";

    // By default, PostgreSQL parses and plans each statement again, and Npgsql resets a connection after each use.
    private const string FastNpgsql = "Max Auto Prepare=20;No Reset On Close=true";

    private static readonly Dictionary<string, string> Defaults = [];
    private static readonly (int KiB, int Keys, int MaxCallers)[] Sizes = [(4, 1000, 64), (64, 1000, 64), (1024, 64, 16)];

    private readonly Stack<IAsyncDisposable> _running = [];

    /// <summary>True for the small writes, without the second kind of Redis.</summary>
    public static bool IsInPicture(StorageMeasurement measurement) =>
        measurement.Operation is Write or Apply && !measurement.System.Contains("WAIT", StringComparison.Ordinal);

    /// <summary>This library beside the other systems that are installed.</summary>
    /// <param name="isWanted">Selects the parts of <see cref="Parts"/>.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareSystemsAsync(Func<string, bool> isWanted, CancellationToken cancellationToken)
    {
        List<(string Name, SiloCluster Silos)> pair =
            [(ThisLibrary, await StartSilosAsync(ThisLibrary, SiloStore.Raft, null, Defaults, () => [], cancellationToken))];
        var redis = await FindAsync("Redis", "redis-server", "redis-server");
        if (redis is not null)
            pair.Add(("Redis", await StartRedisAsync(redis, replicas: 0, cancellationToken)));
        var writes = pair.ConvertAll(system => system.Silos.Target<IStoredGrain>(system.Name, load.Keys));
        if (redis is not null && isWanted("wait"))
        {
            var replicated = await StartRedisAsync(redis, replicas: 2, cancellationToken);
            writes.Add(replicated.Target<IStoredGrain>("Redis, 2 replicas, WAIT 1", load.Keys, (grain, value) => grain.PutAndWait(value)));
        }

        if (isWanted("postgresql") && await FindAsync("PostgreSQL", "initdb", "postgresql") is { } initdb)
        {
            var postgres = Keep(await PostgresServer.StartAsync(Path.GetDirectoryName(initdb)!, Path.Combine(folder, "postgres"), cancellationToken));
            delays.SlowLinksTo(postgres.Port);
            var connection = $"{postgres.ConnectionString};{FastNpgsql}";
            var cluster = await StartSilosAsync(
                "postgres-silos", SiloStore.PostgreSql, connection, Defaults, () => postgres.ProcessIds, cancellationToken);
            writes.Add(cluster.Target<IStoredGrain>("PostgreSQL", load.Keys));
        }

        List<StorageComparison> comparisons = [Compare(Write, writes)];
        if (isWanted("etcd") && await StartEtcdAsync(cancellationToken) is { } members)
            comparisons.Add(Compare(Apply, [pair[0].Silos.Target<IAppliedGrain>(ThisLibrary, load.Keys), members]));

        var calls = new ApplicationCalls(pair, load);
        if (isWanted("hot-reads"))
            comparisons.AddRange(await calls.CompareHotReadsAsync(cancellationToken));
        return [.. comparisons, .. CompareOtherCalls(pair, isWanted), .. calls.CompareWrites(isWanted)];
    }

    /// <summary>One replicated grain that all callers change, beside grains on Redis and one key of etcd.</summary>
    /// <param name="program">This program, built from another commit. It replaces the other systems.</param>
    /// <param name="isWanted">Of the <see cref="Parts"/>, only etcd applies.</param>
    /// <param name="stop">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareHotGrainAsync(
        string? program, Func<string, bool> isWanted, CancellationToken stop)
    {
        var own = await StartSilosAsync(ThisLibrary, SiloStore.Raft, null, Defaults, () => [], stop);
        List<Func<int, ILoadTarget>> sides = [bytes => new HotAccount<IReplicatedAccountGrain>(ThisLibrary, own, bytes)];
        if (program is not null)
        {
            var plan = BenchSilo.Plan(Path.Combine(folder, "other"), 3).Select(silo => silo with { Program = program });
            var other = await StartSilosAsync([.. plan], Defaults, () => [], stop);
            sides.Add(bytes => new HotAccount<IReplicatedAccountGrain>("other build", other, bytes));
        }
        else if (await FindAsync("Redis", "redis-server", "redis-server") is { } redis)
        {
            var other = await StartRedisAsync(redis, replicas: 0, stop);
            sides.Add(bytes => new HotAccount<IOrdinaryAccountGrain>("Redis, ordinary grain", other, bytes));
            sides.Add(bytes => new HotAccount<IBatchingAccountGrain>("Redis, batching grain", other, bytes));
        }

        if (program is null && isWanted("etcd") && await StartEtcdAsync(stop) is { } etcd)
            sides.Add(_ => etcd);

        // Each step of the warm-up calls another silo.
        return [Beside(256) with { QuietSteps = 3 }, Beside(16 << 10)];

        StorageComparison Beside(int bytes) => new(
            $"one grain, {bytes} bytes",
            [.. sides.Select(side => new ClosedLoop(side(bytes), load with { Keys = 1, ValueBytes = bytes }))]);
    }

    /// <summary>Starts silos that also have some of the <see cref="RivalStores"/>. Orleans' own links are delayed too.</summary>
    public async Task<SiloCluster> StartWithRivalsAsync(IEnumerable<string> stores, CancellationToken stop)
    {
        Dictionary<string, string> environment = [];
        List<int> processes = [];
        foreach (var store in stores)
        {
            var program = await FindAsync("Redis", "redis-server", "redis-server")
                ?? throw new InvalidOperationException($"The side '{store}' needs Redis. Choose others with --sides.");
            var servers = await StartRedisServersAsync(program, store == RivalStores.Replicated ? 2 : 0, stop);
            environment[RivalStores.VariableOf(store)] = servers[0].ConnectionString;
            processes.AddRange(servers.Select(server => server.ProcessId));
        }

        var plan = BenchSilo.Plan(Path.Combine(folder, ThisLibrary), 3);
        foreach (var silo in plan)
            delays.SlowLinksTo(silo.SiloPort);
        return await StartSilosAsync(plan, environment, () => processes, stop);
    }

    /// <summary>This library with default settings beside the same with one environment variable each.</summary>
    /// <param name="settings">The variables, as NAME=VALUE.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareSettingsAsync(IEnumerable<string> settings, CancellationToken cancellationToken)
    {
        var targets = new List<ILoadTarget>();
        foreach (var setting in settings.Prepend("defaults"))
        {
            var environment = setting.Split('=', 2) is [var name, var value] ? new() { [name] = value } : Defaults;
            var silos = await StartSilosAsync(setting, SiloStore.Raft, null, environment, () => [], cancellationToken);
            targets.Add(silos.Target<IStoredGrain>(setting, load.Keys));
        }

        return [Compare(Write, targets)];
    }

    /// <summary>Silos with the Raft directory for all grains, beside silos with Orleans' default directory.</summary>
    public async Task<IReadOnlyList<StorageComparison>> CompareDirectoriesAsync(CancellationToken cancellationToken)
    {
        List<(string Name, SiloCluster Silos)> pair = [];
        foreach (var isRaft in (bool[])[true, false])
        {
            var name = isRaft ? "Raft directory" : "default directory";
            var plan = BenchSilo.Plan(Path.Combine(folder, name), 3).Select(silo => silo with { HasRaftDirectory = isRaft });
            pair.Add((name, await StartSilosAsync([.. plan], Defaults, () => [], cancellationToken)));
        }

        var writes = pair.Select(side => side.Silos.Target<IRememberingGrain>(side.Name, load.Keys));
        var reads = pair.Select(
            side => side.Silos.Target<IRememberingGrain>(side.Name, load.Keys, (grain, _) => grain.Read().AsTask()));
        var newGrains = new ApplicationCalls(pair, load).CompareWrites(part => part == "new-grains").Last();
        return [Compare(Write, writes), Compare("call without a write", reads) with { Writes = false }, newGrains];
    }

    /// <summary>The <see cref="OrdinaryGrainCalls"/>, beside Redis. Orleans' own links are delayed too.</summary>
    /// <param name="program">This program, built from another commit; null for none.</param>
    /// <param name="isWanted">Of the <see cref="Parts"/>, only new grains and reads apply.</param>
    /// <param name="stop">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareOrdinaryGrainsAsync(
        string? program, Func<string, bool> isWanted, CancellationToken stop)
    {
        List<(string Name, SiloCluster Silos)> builds = [("this build", await StartBuildAsync("this build", null))];
        if (program is not null)
            builds.Add(("other build", await StartBuildAsync("other build", program)));
        SiloCluster? rival = null;
        if (isWanted("new-grains") && await FindAsync("Redis", "redis-server", "redis-server") is { } redis)
        {
            var server = (await StartRedisServersAsync(redis, replicas: 0, stop))[0];
            var plan = BenchSilo.Plan(Path.Combine(folder, "redis-silos"), 3, SiloStore.Redis, server.ConnectionString);
            rival = await StartDelayedAsync(plan, [server.ProcessId]);
        }

        foreach (var build in builds)
            await build.Silos.SpreadAsync(load.Keys, stop);
        return [.. new OrdinaryGrainCalls(builds, rival, load).Compare(isWanted)];

        Task<SiloCluster> StartBuildAsync(string name, string? build) => StartDelayedAsync(
            [.. BenchSilo.Plan(Path.Combine(folder, name), 3).Select(silo => silo with { Program = build, HasRaftDirectory = true })], []);

        Task<SiloCluster> StartDelayedAsync(IReadOnlyList<BenchSilo> plan, int[] database)
        {
            foreach (var silo in plan)
                delays.SlowLinksTo(silo.SiloPort);
            return StartSilosAsync(plan, Defaults, () => database, stop);
        }
    }

    /// <summary>This build beside another one.</summary>
    /// <param name="program">This program, built from another commit.</param>
    /// <param name="isWanted">Selects the parts of <see cref="Parts"/>.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareBuildsAsync(
        string program, Func<string, bool> isWanted, CancellationToken cancellationToken)
    {
        List<(string Name, SiloCluster Silos)> pair = [];
        foreach (var (name, build) in ((string, string?)[])[("this build", null), ("other build", program)])
        {
            var plan = BenchSilo.Plan(Path.Combine(folder, name), 3).Select(silo => silo with { Program = build });
            pair.Add((name, await StartSilosAsync([.. plan], Defaults, () => [], cancellationToken)));
        }

        var writes = pair.ConvertAll(system => system.Silos.Target<IStoredGrain>(system.Name, load.Keys));
        List<StorageComparison> comparisons = [Compare(Write, writes), .. CompareOtherCalls(pair, isWanted)];
        if (ApplicationCalls.AreIn(pair[1].Silos))
            comparisons.AddRange(new ApplicationCalls(pair, load).CompareWrites(isWanted));
        if (isWanted("operations"))
        {
            var (own, keys) = (pair[0].Silos, load.Keys);
            comparisons.Add(Compare("operation", pair.Select(system => system.Silos.Target<IAppliedGrain>(system.Name, keys))));
            comparisons.Add(Compare(
                "operation in this build",
                    [own.Target<IMethodGrain>("method", keys), own.Target<IAppliedGrain>("class", keys)]));
        }

        return comparisons;
    }

    /// <summary>Writes of more states than the caches hold, beside another build or beside few states.</summary>
    /// <param name="count">The number of states, of 1 KiB each.</param>
    /// <param name="program">This program, built from another commit; null to compare with few states.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareManyStatesAsync(
        int count, string? program, CancellationToken cancellationToken)
    {
        await progress.WriteLineAsync("Other systems are left out: the small caches and the slow reads apply only to this library.");

        // The caches follow the heap limit. With this one, they hold about 50,000 states.
        Dictionary<string, string> smallHeap = new() { ["DOTNET_GCHeapHardLimit"] = $"{256 << 20:X}" };
        (string Name, string? Build, int Count)[] sides =
            [("this build", null, count), program is null ? ($"only {load.Keys} states", null, load.Keys) : ("other build", program, count)];
        List<ILoadedSystem> writes = [];
        foreach (var side in sides)
        {
            await progress.WriteLineAsync($"Loading {side.Count} states: {side.Name} …");
            var plan = BenchSilo.Plan(Path.Combine(folder, side.Name), 3).Select(silo => silo with { Program = side.Build });
            var states = new GrownStates(side.Name, await StartSilosAsync([.. plan], smallHeap, () => [], cancellationToken), side.Count);
            await states.FillAsync(cancellationToken);
            writes.Add(states.Writes);
        }

        return [new($"write, {count} states", writes)];
    }

    /// <summary>A group beside a shard set, on the same three silos.</summary>
    /// <param name="shards">The number of shards. Each silo has a replica of each.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<IReadOnlyList<StorageComparison>> CompareShardsAsync(int shards, CancellationToken cancellationToken)
    {
        var plan = BenchSilo.Plan(Path.Combine(folder, "shards"), 3).Select(silo => silo with { Shards = shards });
        var silos = await StartSilosAsync([.. plan], Defaults, () => [], cancellationToken);

        // The leaders move to their silos after the start. Then the grains are placed beside them.
        await Task.Delay(TimeSpan.FromSeconds(30), cancellationToken);
        return [Compare(Write, [silos.Target<IShardedGrain>($"{shards} shards", load.Keys), silos.Target<IStoredGrain>("one group", load.Keys)])];
    }

    public async ValueTask DisposeAsync()
    {
        while (_running.TryPop(out var system))
            await system.DisposeAsync();
    }

    /// <returns>Null if it is not installed.</returns>
    private async Task<EtcdTarget?> StartEtcdAsync(CancellationToken stop)
    {
        if (await FindAsync("etcd", "etcd", "etcd-server") is not { } program)
            return null;
        var cluster = await EtcdCluster.StartAsync(program, Path.Combine(folder, "etcd"), delays.SlowLinksTo, stop);
        return Keep(new EtcdTarget(Keep(cluster)));
    }

    /// <returns>The primary, and then its replicas.</returns>
    private async Task<List<RedisServer>> StartRedisServersAsync(string program, int replicas, CancellationToken cancellationToken)
    {
        var name = $"redis{replicas + 1}";
        List<RedisServer> servers = [];
        while (servers.Count <= replicas)
        {
            servers.Add(Keep(await RedisServer.StartAsync(
                program, Path.Combine(folder, $"{name}-{servers.Count}"), cancellationToken, servers.FirstOrDefault())));
            delays.SlowLinksTo(servers[^1].Port);
        }

        return servers;
    }

    private async Task<SiloCluster> StartRedisAsync(string program, int replicas, CancellationToken cancellationToken)
    {
        var servers = await StartRedisServersAsync(program, replicas, cancellationToken);
        return await StartSilosAsync(
            $"redis{servers.Count}-silos", SiloStore.Redis, servers[0].ConnectionString, Defaults,
            () => servers.Select(server => server.ProcessId), cancellationToken);
    }

    private async Task<SiloCluster> StartSilosAsync(
        string name, SiloStore store, string? database, Dictionary<string, string> environment, Func<IEnumerable<int>> databaseProcesses, CancellationToken cancellationToken)
    {
        await progress.WriteLineAsync($"Starting three silos: {name} …");
        var plan = BenchSilo.Plan(Path.Combine(folder, name), 3, store, database);
        return await StartSilosAsync(plan, environment, databaseProcesses, cancellationToken);
    }

    private async Task<SiloCluster> StartSilosAsync(
        IReadOnlyList<BenchSilo> plan,
        Dictionary<string, string> environment,
        Func<IEnumerable<int>> databaseProcesses,
        CancellationToken cancellationToken)
    {
        foreach (var port in plan[0].RaftPorts)
            delays.SlowLinksTo(port);
        return Keep(await SiloCluster.StartAsync(plan, environment, databaseProcesses, cancellationToken));
    }

    /// <summary>Finds a program on the PATH or where the system's packages of PostgreSQL put theirs.</summary>
    /// <returns>Its path; null, with a message, when it is not installed.</returns>
    private async Task<string?> FindAsync(string system, string program, string package)
    {
        const string PostgresPackages = "/usr/lib/postgresql";
        var folders = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator).AsEnumerable();
        if (Directory.Exists(PostgresPackages))
            folders = folders.Concat(Directory.EnumerateDirectories(PostgresPackages).Select(version => Path.Combine(version, "bin")));
        var path = folders.Select(folder => Path.Combine(folder, program)).FirstOrDefault(File.Exists);
        if (path is null)
            await progress.WriteLineAsync($"{system} is left out: '{program}' is not installed (apt-get install {package}).");
        return path;
    }

    /// <summary>Reads, new keys and large values. They follow the small writes, so that the reads find states.</summary>
    private IEnumerable<StorageComparison> CompareOtherCalls(List<(string Name, SiloCluster Silos)> pair, Func<string, bool> isWanted)
    {
        if (isWanted("reads"))
            yield return Beside("grain storage read", load, (grain, _) => grain.Load()) with { Writes = false };
        if (isWanted("new-keys"))
            yield return Beside("write of a new key", load, (grain, value) => grain.PutNew(value));
        foreach (var (kib, keys, callers) in isWanted("sizes") ? Sizes : [])
        {
            var large = load with { ValueBytes = kib << 10, Keys = keys };
            yield return Beside($"write of {kib} KiB", large, call: null, firstKey: kib * load.Keys) with { MaxCallers = callers };
        }

        StorageComparison Beside(string operation, LoadSettings settings, Func<IStoredGrain, byte[], Task>? call, int firstKey = 0) =>
            new(operation, [.. pair.Select(one => new ClosedLoop(one.Silos.Target(one.Name, settings.Keys, call, firstKey), settings))]);
    }

    private StorageComparison Compare(string operation, IEnumerable<ILoadTarget> targets) => new(operation, [.. targets.Select(target => new ClosedLoop(target, load))]);

    private T Keep<T>(T system)
        where T : IAsyncDisposable
    {
        _running.Push(system);
        return system;
    }
}
