using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Persistence;
using Orleans.Replication.Benchmarks.Databases;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;
using StackExchange.Redis;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>
/// States and reminders that Orleans' own providers have written move in under writes, with a silo killed halfway, and out again.
/// The environment variable <c>MOVED_STATES</c> sets the number of states. Each tenth has a reminder.
/// </summary>
[Trait("Takes", "longest")]
public sealed class RealStoreTests : IDisposable
{
    private const string Other = "other";
    private const string StatesIn = "move-in/storage/notes";

    private static readonly int Count = int.Parse(Environment.GetEnvironmentVariable("MOVED_STATES") ?? "400", CultureInfo.InvariantCulture);
    private static readonly DateTime Due = DateTime.UtcNow.Date.AddDays(20);

    // The user "postgres" must be able to enter the folder.
    private readonly string _folder = Directory.CreateDirectory(Path.Combine(Path.GetTempPath(), $"orleans-replication-{Guid.NewGuid():N}")).FullName;
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly string?[] _texts = new string?[Count];
    private readonly int[] _hours = new int[Count];
    private readonly ConcurrentBag<Stopwatch> _writeTimes = [];
    private StateId[] _states = [];

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task All_moves_in_from_Redis_and_out_again()
    {
        const string Program = "/usr/bin/redis-server";
        Assert.SkipUnless(File.Exists(Program), "Needs Redis: apt-get install redis-server");
        await using var server = await RedisServer.StartAsync(Program, Path.Combine(_folder, "redis"), Token);

        await MoveInAndOutAsync(new(
            silo => silo.AddRedisGrainStorage(Other, Configure),
            silo => silo.UseRedisReminderService(options => options.ConfigurationOptions = Address()),
            (silo, move) => silo.MoveStatesFromRedis(Notes.Provider, Configure, move),
            TakesBraces: true));

        void Configure(RedisStorageOptions options) => options.ConfigurationOptions = Address();

        ConfigurationOptions Address() => ConfigurationOptions.Parse($"{server.ConnectionString},asyncTimeout=60000");
    }

    [Fact]
    public async Task A_rehearsal_notes_that_expiry_ends_and_lists_a_provider_that_stays()
    {
        const string Program = "/usr/bin/redis-server";
        Assert.SkipUnless(File.Exists(Program), "Needs Redis: apt-get install redis-server");
        await using var server = await RedisServer.StartAsync(Program, Path.Combine(_folder, "redis"), Token);
        var address = ConfigurationOptions.Parse($"{server.ConnectionString},asyncTimeout=60000");
        await using var redis = await ConnectionMultiplexer.ConnectAsync(address);
        var (database, key) = (redis.GetDatabase(), "shop/state/textnote/x/note");
        await database.HashSetAsync(key, "data", "{}");

        var plain = await RehearseAsync(expiry: null, keepsOldLine: false);
        var configured = await RehearseAsync(TimeSpan.FromDays(1), keepsOldLine: false);
        await database.KeyExpireAsync(key, TimeSpan.FromDays(1));
        var found = await RehearseAsync(expiry: null, keepsOldLine: true);

        Assert.Equal((0, 0, 0), (plain.Notes.Count, plain.Unplaced.Count, configured.Unplaced.Count));
        Assert.All([configured, found], move =>
            Assert.Contains("States expire in Redis (EntryExpiry)", $"{move}", StringComparison.Ordinal));
        Assert.Contains(nameof(RedisGrainStorage), Assert.Single(found.Unplaced).Kind, StringComparison.Ordinal);

        async Task<StoreRehearsal> RehearseAsync(TimeSpan? expiry, bool keepsOldLine)
        {
            await using var silo = TestSilo.CreateAlone(silo =>
            {
                silo.AddRaftReplication(options => options.DataDirectory = Path.Combine(_folder, "data"))
                    .AddRaftGrainStorage(Notes.Provider)
                    .MoveStatesFromRedis(
                        Notes.Provider, options => (options.ConfigurationOptions, options.EntryExpiry) = (address, expiry),
                        move => move.ServiceId = "shop");
                if (keepsOldLine)
                    silo.AddRedisGrainStorage(Notes.Provider, options => options.ConfigurationOptions = address);
            });
            return Assert.Single(await StoreRehearsal.RunAsync(silo.Services.GetRequiredService<IHost>(), Token));
        }
    }

    [Fact]
    public async Task All_moves_in_from_PostgreSQL_and_out_again()
    {
        Assert.SkipWhen(PostgresServer.Installed is null, "Needs PostgreSQL 15 or later: apt-get install postgresql");
        await using var server = await PostgresServer.StartAsync(PostgresServer.Installed, Path.Combine(_folder, "postgres"), Token);
        var address = $"{server.ConnectionString};Timeout=60;Maximum Pool Size=8;Max Auto Prepare=20;Options=-c synchronous_commit=off";

        await MoveInAndOutAsync(new(
            silo => silo.AddAdoNetGrainStorage(Other, Configure),
            silo => silo.UseAdoNetReminderService(options => (options.Invariant, options.ConnectionString) = ("Npgsql", address)),
            (silo, move) => silo.MoveStatesFromAdoNet(Notes.Provider, Configure, move),
            TakesBraces: false));

        void Configure(AdoNetGrainStorageOptions options) => (options.Invariant, options.ConnectionString) = ("Npgsql", address);
    }

    /// <summary>Three grain types have the state name "state". No two states have the same row in a database.</summary>
    private static StateId StateOf(IGrainFactory grains, int i, Store store) => (i % 13) switch
    {
        0 => new(grains.GetGrain<INumberNote>(i).GetGrainId(), "state"),
        1 => new(grains.GetGrain<INumberNote>(-i).GetGrainId(), "state"),
        2 => new(GrainId.Create(grains.GetGrain<IOtherNumberNote>(0, "x").GetGrainId().Type, $"{i:X}"), "state"),
        3 => new(grains.GetGrain<IOtherNumberNote>(i, "x/y+z").GetGrainId(), "state"),
        4 => new(grains.GetGrain<IGuidNote>(new Guid(i, 1, 2, 3, 4, 5, 6, 7, 8, 9, 200), "é").GetGrainId(), "state"),
        5 => new(GrainId.Create(grains.GetGrain<IGuidNote>(Guid.Empty, "x").GetGrainId().Type, $"{0:x16}{i:x16}"), "state"),
        6 => new(grains.GetGrain<ITextNote>($"user-{i}").GetGrainId(), "note"),
        7 => new(grains.GetGrain<ITextNote>($"0+user-{i - 1}").GetGrainId(), "note"),
        8 => new(grains.GetGrain<ITextNote>($"00ab{i}").GetGrainId(), "note"),
        9 => new(grains.GetGrain<ITextNote>($"/a/{(store.TakesBraces ? $"{{{i}}}" : i)} *?[\\\"'%\t名😀/").GetGrainId(), "note"),
        10 => new(grains.GetGrain<ITextNote>($"{i:X32}").GetGrainId(), "note"),
        11 => new(grains.GetGrain<IGenericNote<int>>($"g{i}").GetGrainId(), "a/b"),
        _ => new(grains.GetGrain<IGenericNote<Dictionary<string, Guid>>>($"g{i}").GetGrainId(), "a/b"),
    };

    private static Task ForAllAsync(Func<int, Task> use) =>
        Parallel.ForAsync(0, Count, new ParallelOptions { MaxDegreeOfParallelism = 64, CancellationToken = Token }, (i, _) => new(use(i)));

    private static IReminderTable RemindersOf(IServiceProvider services) => services.GetRequiredService<IReminderTable>();

    private static Task WaitAsync(string what, Func<Task<bool>> condition) => Eventually.PollAsync(
        async _ =>
        {
            try
            {
                return await condition();
            }
            catch (ReplicationUnavailableException)
            {
                return false;
            }
        },
        what,
        Token,
        TimeSpan.FromSeconds(120 + (Count / 100)));

    private Task WaitForCompletionAsync(IServiceProvider services, int moves)
    {
        var last = "";
        return WaitAsync("all moves to be complete", async () =>
        {
            var all = await services.GetRequiredService<IStoreMoves>().GetStatusAsync(Token);
            var text = string.Join('\n',
                all.Select(move => $"{move.Name} {move.Phase} {move.Conflicts} {move.Problems} {string.Join(' ', move.Examples)}"));
            if (text != last)
                TestContext.Current.TestOutputHelper!.WriteLine(last = text);

            // Only on the way out, a write that takes more than a second may count as a conflict until the next pass.
            var hasSlowWrite = _writeTimes.Any(write => write.Elapsed >= TimeSpan.FromSeconds(1));
            Assert.All(
                all.Where(move => !hasSlowWrite || move.Name.StartsWith("move-in", StringComparison.Ordinal)),
                move => Assert.Equal(0, move.Conflicts));
            return all.Count(move => move.Phase == StoreMovePhase.Complete) == moves;
        });
    }

    private async Task MoveInAndOutAsync(Store store)
    {
        await UseOldSiloAsync(store, async old =>
        {
            _states = [.. Enumerable.Range(0, Count).Select(i => StateOf(old.Grains, i, store))];
            await ForAllAsync(i => ChangeAsync(old.Services, Other, i, $"old {i}", hours: 1));
            await ChangeAsync(old.Services, Other, 20, text: null, hours: 0);
        });
        Report("filled the old store");
        await RehearseAsync(store);

        ConcurrentBag<StoreMoveOptions> limited = [];
        Action<ISiloBuilder> setting = silo => store.MoveFrom(silo.MoveRemindersFrom(store.UseReminders), options =>
        {
            options.MapState<TextNoteGrain>("note").MaxRowsPerSecond = Math.Min(Count / 8, 5000);
            limited.Add(options);
        });
        await using var silos = await TestSilos.CreateAsync(3, silo =>
        {
            silo.Configure<RaftReplicationOptions>(options => options.Shards["notes"] = new() { Count = 2 });
            setting(silo.AddRaftGrainStorage(Notes.Provider, options => (options.Group, options.DeleteStateOnClear) = ("notes", true)));
        });
        await WaitAsync("the silos to know each other", () =>
            Task.FromResult(MigrationSilos.Read(silos.Services(0), StatesIn) is { All.Count: 3, Lacking: [] }));
        var runner = Enumerable.Range(0, 3).Single(silo => silos.Address(silo).Equals(MigrationSilos.Read(silos.Services(0), StatesIn).Runner));
        var survivor = silos.Services((runner + 1) % 3);
        await WhileWritingAsync(survivor, async () =>
        {
            await WaitAsync("half of the states", async () => (await survivor.StatusAsync(StatesIn)).Rows >= Count * 0.45);
            await silos.KillAsync(runner);
            foreach (var options in limited)
                options.MaxRowsPerSecond = 0;
            await WaitForCompletionAsync(survivor, moves: 2);
        });
        Assert.Equal(0, (await survivor.StatusAsync(StatesIn)).LateRows);
        Report("moved in");

        // No silo has the setting for the old store from here on.
        setting = silo => store.AddStorage(silo.MoveStatesTo(Notes.Provider, Other, Often).MoveRemindersTo(store.UseReminders, Often));
        for (var i = 0; i < 3; i++)
            await silos.RestartAsync((runner + i) % 3);
        await AssertEqualAsync(silos.Services(0), Notes.Provider);
        for (var i = 0; i < 26; i++)
            Assert.Equal(_texts[i], await silos.Grains(1).GetGrain<INote>(_states[i].Grain).Read());
        Report("compared");

        await WhileWritingAsync(silos.Services(1), () => WaitForCompletionAsync(silos.Services(2), moves: 4));
        await UseOldSiloAsync(store, old => AssertEqualAsync(old.Services, Other));
        Report("moved out and compared");

        static void Often(StoreMoveOptions options) => options.CompareInterval = TimeSpan.FromSeconds(1);
    }

    /// <summary>Without a move of reminders, they are the only finding.</summary>
    private async Task RehearseAsync(Store store)
    {
        await using var silo = TestSilo.CreateAlone(silo => store.MoveFrom(
            silo.AddRaftReplication(options => options.DataDirectory = Path.Combine(_folder, "unused")).AddRaftGrainStorage(Notes.Provider),
            _ => { }));
        var rehearsal = Assert.Single(await StoreRehearsal.RunAsync(silo.Services.GetRequiredService<IHost>(), Token));
        Assert.Equal(_hours.Count(hours => hours > 0), Assert.Single(rehearsal.Unplaced).Rows);
        Assert.Equal(
            _states.Where((state, i) => state.Name == "note" && _texts[i] is not null).Count(),
            rehearsal.RowsByClass[typeof(TextNoteGrain).FullName!]);
    }

    private static async Task UseOldSiloAsync(Store store, Func<TestSilo, Task> use)
    {
        await using var silo = TestSilo.CreateAlone(store.AddStorage + store.UseReminders);
        await silo.StartAsync(Token);
        await use(silo);
    }

    /// <summary>Writes and clears states, and changes and removes reminders, until <paramref name="meanwhile"/> has ended.</summary>
    private async Task WhileWritingAsync(IServiceProvider services, Func<Task> meanwhile)
    {
        const int Writers = 4;
        var (writes, hasEnded) = (0, false);
        _writeTimes.Clear();
        var writing = Task.WhenAll(Enumerable.Range(0, Writers).Select(writer => Task.Run(async () =>
        {
            using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(Count > 1000 ? 10 : 100));
            for (var random = new Random(writer); !Volatile.Read(ref hasEnded) || Volatile.Read(ref writes) < 40;
                await pace.WaitForNextTickAsync(Token))
            {
                var (i, number) = ((random.Next(Count / Writers) * Writers) + writer, Interlocked.Increment(ref writes));
                var text = number % 3 == 0 ? null : $"{_clock.ElapsedTicks}"; // A failed attempt may have written it.
                var time = Stopwatch.StartNew();
                _writeTimes.Add(time);
                await WaitAsync("a write", () => TryChangeAsync(i, text, number % 3 * 2));
                time.Stop();
            }
        })));
        try
        {
            await meanwhile();
        }
        finally
        {
            Volatile.Write(ref hasEnded, true);
            await writing;
        }

        Report($"made {writes} changes");

        async Task<bool> TryChangeAsync(int i, string? text, int hours)
        {
            try
            {
                Assert.Contains(await services.Storage().ReadNoteAsync(_states[i]), new[] { _texts[i], text });
                await ChangeAsync(services, Notes.Provider, i, text, hours);
                return true;
            }
            catch (Exception error) when (error is RaftGrainStorageException or InconsistentStateException or ReplicationOutcomeUnknownException)
            {
                return false;
            }
        }
    }

    /// <param name="hours">The period of the grain's reminder, if it has one; 0 removes that.</param>
    private async Task ChangeAsync(IServiceProvider services, string provider, int i, string? text, int hours)
    {
        await services.Storage(provider).WriteNoteAsync(_states[i], text);
        _texts[i] = text;
        if (i % 10 != 0)
            return;
        var (table, grain) = (RemindersOf(services), _states[i].Grain);
        if (hours > 0)
            await table.UpsertRow(new() { GrainId = grain, ReminderName = "r/1", StartAt = Due, Period = TimeSpan.FromHours(hours) });
        else if (await table.ReadRow(grain, "r/1") is { } row)
            Assert.True(await table.RemoveRow(grain, "r/1", row.ETag!));
        _hours[i] = hours;
    }

    private async Task AssertEqualAsync(IServiceProvider services, string provider)
    {
        await ForAllAsync(async i => Assert.Equal((_states[i], _texts[i]), (_states[i], await services.Storage(provider).ReadNoteAsync(_states[i]))));
        Assert.Equal(
            Enumerable.Range(0, Count).Where(i => _hours[i] > 0).Select(i => (_states[i].Grain, "r/1", Due, _hours[i])).Order(),
            (await RemindersOf(services).ReadRows(0, 0)).Reminders
                .Select(row => (row.GrainId, row.ReminderName, row.StartAt, row.Period.Hours)).Order());
    }

    private void Report(string step) =>
        TestContext.Current.TestOutputHelper!.WriteLine($"{Count} states: {step} after {_clock.Elapsed.TotalSeconds:F1} s");

    /// <param name="TakesBraces">Orleans' ADO.NET provider throws a <see cref="FormatException"/> for a key with braces.</param>
    private sealed record Store(
        Action<ISiloBuilder> AddStorage, Action<ISiloBuilder> UseReminders,
        Action<ISiloBuilder, Action<StateMoveInOptions>> MoveFrom, bool TakesBraces);
}
