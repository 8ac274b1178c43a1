using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Continues the work of a cluster that was killed: see <see cref="Unfinished"/>. As for <see cref="StoredDataTests"/>, a
/// failure means that users would lose data.
/// </summary>
[Trait("Takes", "long")]
public sealed class UnfinishedWorkTests(UnfinishedWorkTests.SharedClusters shared)
    : IClassFixture<UnfinishedWorkTests.SharedClusters>
{
    public static TheoryData<string> Releases =>
        [.. ReleaseData.Formats.Where(release => release.Value >= 4).Select(release => release.Key)];

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_zones_and_the_standby_are_known_while_their_silos_are_down(string release)
    {
        var cluster = await shared.GetAsync(release);
        await cluster.AssertMembersAsync();
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_recorded_type_of_a_member_refuses_a_read_that_would_give_another_value(string release)
    {
        var data = (await shared.GetAsync(release)).Data;
        Assert.Equal(Unfinished.Price, (await data.PriceAs<int>().ReadAsync()).Price);
        Assert.Equal(Unfinished.Price, (await data.PriceAs<long>().ReadAsync()).Price);

        // The bytes are also those of a valid uint. Only the recorded type shows the difference.
        var refused = await Assert.ThrowsAnyAsync<ReplicationException>(async () => await data.PriceAs<uint>().ReadAsync());
        Assert.Contains("The member 'Price", refused.ToString(), StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task A_rewind_continues_at_its_stored_position(string release)
    {
        var rewinding = (await shared.GetAsync(release)).Data.Rewinding;
        await UntilAsync(async () => (await rewinding.Received()).Length >= Unfinished.Events.Count, "the rewound events");
        Assert.Equal(Unfinished.Events, await rewinding.Received());

        // The log of events has only the start of the rewind. Without the stored progress, it would begin again.
        Assert.DoesNotContain(Unfinished.Events[0], await rewinding.Repeated());
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task An_overwrite_that_has_switched_is_read_whole_and_is_finished(string release)
    {
        var cluster = await shared.GetAsync(release);
        var items = cluster.Data.Dictionary(Unfinished.Switched);
        await AssertItemsAsync(Unfinished.Imported, items);

        await UntilAsync(
            () => Task.FromResult(cluster.HasLogged("The step Settle has ended an interrupted replacement")),
            "the leader to finish the overwrite");
        await items.SetAsync(-1, "later");
        await AssertItemsAsync([new(-1, "later"), .. Unfinished.Imported], items);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task An_overwrite_that_has_not_switched_has_changed_nothing_and_can_be_repeated(string release)
    {
        var cluster = await shared.GetAsync(release);
        var items = cluster.Data.Dictionary(Unfinished.Staged);
        await items.SetAsync(-1, "later");
        await AssertItemsAsync([new(-1, "later"), .. Unfinished.Former], items);

        await cluster.AskAsync("import", Unfinished.ExportIn(cluster.Folder, Unfinished.Staged), "--overwrite");
        await AssertItemsAsync(Unfinished.Imported, items);

        // Both overwrites have ended. The parts that remain are those of the release, until the leader discards them.
        Assert.Contains("table replacements", await cluster.AskAsync("usage"), StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Held_events_reach_their_class_when_it_returns_and_the_standby_follows_again(string release)
    {
        await using var cluster = await Cluster.StartAsync(release);
        await UntilAsync(
            async () => (await cluster.AskForJsonAsync("streams")).GetProperty("providers").EnumerateArray()
                .Where(provider => provider.GetProperty("name").GetString() == Silos.Published)
                .SelectMany(provider => provider.GetProperty("awaitedClasses").EnumerateArray())
                .Any(awaited => awaited.GetString() == HeldGrain.Name),
            "the events to wait for their class");
        await cluster.Data.PriceAs<int>().WriteAsync(new() { Price = Unfinished.Price + 1 });

        await cluster.Silos.AddAsync([Silos.Count - 1, Silos.Standby]);

        var services = cluster.Silos.ServicesOfAll.ToArray();
        var (held, standby) = (new Unfinished(services[Silos.Count - 1]).Held, new Unfinished(services[Silos.Standby]));
        await UntilAsync(async () => (await held.Received()).Length >= Unfinished.Events.Count, "the held events");
        Assert.Equal(Unfinished.Events, await held.Received());

        // A stale read uses only the standby's own replica.
        await UntilAsync(
            async () => (await standby.PriceAs<int>().ReadAsync(ReadConsistency.Stale)).Price == Unfinished.Price + 1,
            "the standby to catch up");
        await AssertItemsAsync(Unfinished.Imported, standby.Dictionary(Unfinished.Switched), ReadConsistency.Stale);
        await cluster.AssertMembersAsync();
    }

    private static async Task AssertItemsAsync(
        IReadOnlyList<KeyValuePair<int, string>> expected,
        IReplicatedDictionary<int, string> items,
        ReadConsistency consistency = ReadConsistency.Linearizable)
    {
        var found = await items.EnumerateAsync(default, consistency).ToListAsync();
        Assert.Equal(expected, found.Select(item => KeyValuePair.Create(item.Key, item.Value)));
        Assert.Equal(expected.Count, await items.CountAsync(consistency));
    }

    internal static async Task UntilAsync(Func<Task<bool>> condition, string what)
    {
        for (var waited = Stopwatch.StartNew(); !await condition(); await Task.Delay(100))
            Assert.True(waited.Elapsed < TimeSpan.FromMinutes(2), $"Waited two minutes for {what}.");
    }

    /// <summary>One cluster for each release, for the tests that start no further silo.</summary>
    public sealed class SharedClusters : IAsyncDisposable
    {
        private readonly Dictionary<string, Cluster> _started = [];

        public async ValueTask DisposeAsync()
        {
            foreach (var cluster in _started.Values)
                await cluster.DisposeAsync();
        }

        internal async Task<Cluster> GetAsync(string release) =>
            _started.GetValueOrDefault(release) ?? (_started[release] = await Cluster.StartAsync(release));
    }

    /// <summary>Two of the voters, without <see cref="HeldGrain"/>. The third voter and the standby are down.</summary>
    internal sealed class Cluster(ReleaseData stored, Silos silos, Messages log) : IAsyncDisposable
    {
        private const string Name = "unfinished";

        public Silos Silos => silos;

        public string Folder => stored[Name];

        public Unfinished Data { get; } = new(silos.Services);

        public static async Task<Cluster> StartAsync(string release)
        {
            var (stored, log) = (new ReleaseData(release), new Messages());
            try
            {
                var (format, ports) = (ReleaseData.Formats[release], FreePorts.Take(Silos.PortCount));
                return new(stored, await Silos.StartAsync(stored[Name], format, ports, Configure, Silos.Count - 1), log);
            }
            catch
            {
                stored.Dispose();
                throw;
            }

            void Configure(ISiloBuilder silo)
            {
                Unfinished.WithoutHeldGrain(silo);
                silo.Services.AddLogging(logging =>
                    logging.AddProvider(log).AddFilter<Messages>("Orleans.Replication", LogLevel.Information));
            }
        }

        public bool HasLogged(string text) => log.All.Any(message => message.Contains(text, StringComparison.Ordinal));

        public Task<string> AskAsync(params string[] command) => stored.AskAsync(silos, command);

        public async Task<JsonElement> AskForJsonAsync(string command) =>
            JsonElement.Parse(await AskAsync(command, "--json"));

        /// <summary>Requires three voters and a standby without a vote, each in its zone.</summary>
        public async Task AssertMembersAsync()
        {
            var voters = Silos.PeerIdsIn(Folder);
            var members = (await AskForJsonAsync("members")).EnumerateArray().Select(member => (
                Index: Array.IndexOf(voters, member.GetProperty("peerId").GetString()) is >= 0 and var i ? i : Silos.Standby,
                Zone: member.GetProperty("zone").ToString(),
                Role: member.GetProperty("role").ToString(),
                IsStandby: member.GetProperty("standby").GetBoolean()));
            Assert.Equal(
                Enumerable.Range(0, Silos.Count).Select(index => (index, Silos.ZoneOf(index), "voter", false))
                    .Append((Silos.Standby, Silos.ZoneOf(Silos.Standby), "learner", true)),
                members.OrderBy(member => member.Index));
        }

        public async ValueTask DisposeAsync()
        {
            await silos.DisposeAsync();
            stored.Dispose();
        }
    }

    internal sealed class Messages : ILoggerProvider, ILogger
    {
        public ConcurrentQueue<string> All { get; } = [];

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            All.Enqueue(formatter(state, exception));

        public bool IsEnabled(LogLevel logLevel) => true;

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public void Dispose()
        {
        }
    }
}
