using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>Counts of an index that fills several pages. <see cref="QueryPropertyTests"/> has the kinds of keys, and shards.</summary>
[Trait("Takes", "medium")]
public sealed class CountTests(CountTests.LargeIndexes large) : IClassFixture<CountTests.LargeIndexes>
{
    private const int States = 200;
    private const int KeysOfState = 100;

    /// <summary>Each entry has a key of its own.</summary>
    private static readonly StateIndex<Member, int> Serials =
        new("serials", "member", "shared", member => Enumerable.Range(member.Age * KeysOfState, KeysOfState));

    /// <summary>Each state has all keys.</summary>
    private static readonly StateIndex<Member, int> Shared = new("shared", "member", "shared", _ => Enumerable.Range(0, KeysOfState));

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_count_adds_up_all_pages(bool isClient)
    {
        var indexes = large.IndexesOf(isClient);

        Assert.Equal(States * KeysOfState, await indexes.CountAsync(Shared, cancellationToken: Stop));
        Assert.Equal(States, await indexes.CountAsync(Shared, 7, Stop));
        Assert.Equal(0, await indexes.CountAsync(Shared, ItemRange.From(5).Before(3), Stop));
        Assert.Equal(EachKeyOfShared(), await indexes.CountByKeyAsync(Shared, cancellationToken: Stop));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_count_by_key_has_at_most_ten_thousand_keys(bool isClient)
    {
        var indexes = large.IndexesOf(isClient);

        var most = await indexes.CountByKeyAsync(Serials, ItemRange.Before(10_000), Stop);
        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => indexes.CountByKeyAsync(Serials, ItemRange.Through(10_000), Stop));

        Assert.Equal(Enumerable.Range(0, 10_000), most.Keys);
        Assert.Contains("index 'serials' has more than 10,000 different keys", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_count_refuses_another_index_with_the_same_name()
    {
        var other = new StateIndex<Member, string>(Shared.Name, "member", "shared", member => member.City);

        await Assert.ThrowsAsync<ReplicationConfigurationException>(() => large.IndexesOf(isClient: true).CountAsync(other, "Oslo", Stop));
    }

    [Fact]
    public async Task A_client_receives_numbers_in_several_pages_and_no_entries()
    {
        List<RecordPage> pages = [];

        var tally = await CountAsync(isClient: true, (group, scan, stop) => group.ScanAsync(scan, stop).Select(page =>
        {
            pages.Add(page);
            return page;
        }), Stop);

        Assert.Equal(EachKeyOfShared(), tally.ToDictionary<int>());
        Assert.True(pages.Count > 2, "A long count must report its progress.");
        var keys = new IndexKeys(Shared.Name);
        var received = pages.SelectMany(page => page.Records).Select(record => record.Key.ToArray());
        Assert.Equal(keys.Header, Assert.Single(received, key => !key.SequenceEqual(keys.Selector)));
        Assert.InRange(pages.Sum(page => page.Counts.Count), KeysOfState, KeysOfState + pages.Count);
    }

    [Fact]
    public async Task A_count_ends_when_it_is_cancelled_after_its_first_page()
    {
        using var cancel = new CancellationTokenSource();
        var pages = 0;

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => CountAsync(isClient: false, (group, scan, stop) =>
            group.ScanAsync(scan, stop).Select(page =>
            {
                pages++;
                cancel.Cancel();
                return page;
            }), cancel.Token));

        Assert.Equal(1, pages);
    }

    [Fact]
    public async Task An_implementation_with_only_queries_counts_their_pages()
    {
        IStateIndexes indexes = new OnlyQueries(large.IndexesOf(isClient: false));

        Assert.Equal(3 * States, await indexes.CountAsync(Shared, ItemRange.Before(3), Stop));
        Assert.Equal(EachKeyOfShared().Take(3), await indexes.CountByKeyAsync(Shared, ItemRange.Before(3), Stop));
        await Assert.ThrowsAsync<InvalidOperationException>(() => indexes.CountByKeyAsync(Serials, cancellationToken: Stop));
    }

    [Fact]
    public async Task A_count_in_memory_fails_if_the_selector_fails_for_a_state()
    {
        var group = new InMemoryReplicationGroup();
        await group.GetState(new StateReference<Member>(GrainId.Create("member", "a"), "shared")).OverwriteAsync(new(), Stop);
        var failing = new StateIndex<Member, int>("failing", "member", "shared", member => 1 / member.Age);

        await Assert.ThrowsAsync<ReplicationUnavailableException>(() => group.Indexes.CountAsync(failing, cancellationToken: Stop));
    }

    private static List<KeyValuePair<int, long>> EachKeyOfShared() =>
        [.. Enumerable.Range(0, KeysOfState).Select(key => KeyValuePair.Create(key, (long)States))];

    /// <summary>Counts <see cref="Shared"/> by key, and lets the test take part in the scan.</summary>
    private async Task<IndexTally> CountAsync(bool isClient, Scanner scanner, CancellationToken cancellationToken)
    {
        var services = large.ServicesOf(isClient);
        var header = await services.GetRequiredService<StateIndexes>().FindAsync(Shared.Name, Stop);
        var group = ScannedGroup.Of(services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default), scanner);
        var tally = new IndexTally(Shared.Name, byKey: true);
        await IndexPart.CountAsync(group, header, header.Keys.Entries([], end: null), tally, Assert.Null, cancellationToken);
        return tally;
    }

    internal delegate IAsyncEnumerable<RecordPage> Scanner(IGroupClient group, RecordScan scan, CancellationToken cancellationToken);

    /// <summary>One silo and a client. Each index has 20,000 entries.</summary>
    public sealed class LargeIndexes : IAsyncLifetime
    {
        private readonly InProcessTestCluster _cluster = Build();

        public IServiceProvider ServicesOf(bool isClient) => isClient ? _cluster.Client.ServiceProvider : _cluster.GetSiloServiceProvider();

        public IStateIndexes IndexesOf(bool isClient) => ServicesOf(isClient).GetRequiredService<IStateIndexes>();

        public async ValueTask InitializeAsync()
        {
            await _cluster.DeployAsync();
            var group = ServicesOf(isClient: false).GetRequiredService<IReplicationGroup>();
            await Parallel.ForAsync(0, States, Stop, async (age, stop) =>
                await group.GetState(new StateReference<Member>(GrainId.Create("member", $"{age}"), "shared"))
                    .OverwriteAsync(new() { Age = age }, stop));
            foreach (var index in new[] { Serials, Shared })
            {
                while (await Record.ExceptionAsync(() => IndexesOf(isClient: false).QueryAsync(index, new(), Stop))
                    is ReplicationUnavailableException)
                    await Task.Delay(100, Stop);
            }
        }

        public ValueTask DisposeAsync() => _cluster.DisposeAsync();

        private static InProcessTestCluster Build()
        {
            var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
            builder.Options.ConfigureFileLogging = false;
            builder.ConfigureSilo((_, silo) => silo.AddRaftGrainStorageAsDefault().AddStateIndex(Serials).AddStateIndex(Shared));
            return builder.ConfigureClient(client => client.AddRaftReplication()).Build();
        }
    }

    /// <summary>Passes all calls to a real group, and its scans through a <see cref="Scanner"/>.</summary>
    /// <remarks><see cref="DispatchProxy"/> derives from this class, so it is not sealed.</remarks>
    public class ScannedGroup : DispatchProxy
    {
        private IGroupClient _group = null!;
        private Scanner _scanner = null!;

        internal static IGroupClient Of(IGroupClient group, Scanner scanner)
        {
            var proxy = Create<IGroupClient, ScannedGroup>();
            var scanned = (ScannedGroup)proxy;
            scanned._group = group;
            scanned._scanner = scanner;
            return proxy;
        }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            args is [RecordScan scan, CancellationToken stop] ? _scanner(_group, scan, stop) : targetMethod!.Invoke(_group, args);
    }

    /// <summary>An application's own implementation, with only the member that it must have.</summary>
    private sealed class OnlyQueries(IStateIndexes inner) : IStateIndexes
    {
        public Task<IndexPage<TKey>> QueryAsync<TState, TKey>(
            StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
            where TKey : notnull => inner.QueryAsync(index, query, cancellationToken);
    }
}
