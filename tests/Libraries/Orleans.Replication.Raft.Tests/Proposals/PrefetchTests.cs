using System.Security.Cryptography;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>The prefetch with RocksDB's real cache and real threads. The simulator's <c>SlowReads</c> test its timing.</summary>
[CollectionDefinition(nameof(PrefetchTests), DisableParallelization = true)] // All stores of the process share the cache.
[Collection(nameof(PrefetchTests))]
public sealed class PrefetchTests : IDisposable
{
    private const int Records = 100;
    private const string Table = "links";

    private readonly TemporaryState _state = new();
    private readonly PrefetchQueue _queue;

    /// <summary>Each record fills a block of a file. Its first byte is the next key.</summary>
    public PrefetchTests()
    {
        var batch = new StateBatch();
        for (var key = 0; key < Records; key++)
            batch.Set(KeyOf(key), StateRecordFormat.Encode(1, [(byte)(key + 1), .. RandomNumberGenerator.GetBytes(5000)]));
        Store.Commit(batch, new AppliedPosition(1, 1, 1, default));
        _state.Reopen();
        _queue = new(new([new LinkTable()], Store, new FakeTimeProvider()), () => { });
    }

    private StateStore Store => _state.State;

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    public void Dispose() => _state.Dispose();

    [Fact]
    public void Cached_records_and_new_keys_do_not_wait()
    {
        Store.Get(KeyOf(50));

        Assert.All([Write(50), Write(200)], written => Assert.Same(written, _queue.TryRead(out var read) ? read : null));
    }

    [Fact]
    public async Task Commands_keep_their_order_and_find_their_records_in_memory()
    {
        Store.Get(KeyOf(50));
        Assert.False(Store.IsInMemory(KeyOf(49)));

        foreach (var (key, written) in Enumerable.Range(0, Records).Select(key => Write(key)).ToList().Index())
        {
            Assert.Same(written, await _queue.ReadAsync(Token));
            Assert.True(Store.IsInMemory(KeyOf(key)));
        }
    }

    [Fact]
    public async Task A_record_can_lead_to_another()
    {
        Write(10, payload: 20);

        await _queue.ReadAsync(Token);

        Assert.Equal([10, 20, 21], Enumerable.Range(5, 30).Where(key => Store.IsInMemory(KeyOf(key))));
    }

    [Fact]
    public async Task A_malformed_command_reaches_the_loop() => Assert.Same(Write(10, 1, 2), await _queue.ReadAsync(Token));

    [Fact]
    public async Task A_damaged_record_is_reported_when_it_is_used()
    {
        var path = Directory.GetFiles(_state.Folder, "*.sst", SearchOption.AllDirectories).Single();
        using (var file = File.OpenHandle(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite))
            await RandomAccess.WriteAsync(file, new byte[50_000], 225_000, Token);

        Assert.Same(Write(50), await _queue.ReadAsync(Token));

        Assert.Throws<RaftStorageException>(() => Store.Get(KeyOf(50)));
    }

    [Fact]
    public async Task Large_records_are_read_one_ahead_of_the_loop()
    {
        var batch = new StateBatch();
        batch.Set(KeyOf(200), StateRecordFormat.Encode(2, new byte[8 << 20]));
        Store.Commit(batch, new AppliedPosition(2, 1, 2, default));
        Store.Acquire().Release();
        await Store.Prefetcher.ReadAsync([KeyOf(200)]);

        Write(10);
        Write(20);
        await _queue.WaitToReadAsync(Token);
        await Store.Prefetcher.StopAsync();

        Assert.Equal(1, Store.Prefetcher.MaxRecords);
        Assert.False(Store.IsInMemory(KeyOf(20)));
    }

    [Fact]
    public async Task Closing_returns_all_commands_and_frees_the_database()
    {
        var written = Enumerable.Range(0, Records).Select(key => Write(key)).ToList();

        _queue.Close();
        await Store.Prefetcher.StopAsync();
        _state.Reopen();

        Assert.False(_queue.TryWrite(written[0]));
        Assert.Equal<IProposal>(written, await _queue.ReadAllAsync(Token).ToListAsync(Token));
    }

    [Fact]
    public async Task Reads_overlap_on_a_limited_number_of_threads_outside_the_pool()
    {
        var (readers, threads) = (new ReaderThreads(), new Thread[3 * ReaderThreads.MaxThreads]);
        using var together = new Barrier(ReaderThreads.MaxThreads);

        await Task.WhenAll(threads.Select((_, i) => readers.RunAsync(() =>
        {
            threads[i] = Thread.CurrentThread;
            Assert.False(threads[i].IsThreadPoolThread);
            Assert.True(together.SignalAndWait(TimeSpan.FromSeconds(30), Token));
        })));

        Assert.Equal(ReaderThreads.MaxThreads, threads.Distinct().Count());
    }

    private static byte[] KeyOf(int key) => [.. StateKeys.Table(Table), (byte)key];

    private Proposal Write(int key, params byte[] payload)
    {
        var proposal = new Proposal(CommandFormat.EncodeApply(1, 1, 0, new(Table, new[] { (byte)key }, payload)));
        Assert.True(_queue.TryWrite(proposal));
        return proposal;
    }

    private sealed class LinkTable : IReplicatedTable, IPrefetchedTable
    {
        public string Name => Table;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => throw new NotSupportedException();

        public void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThan(payload.Length, 1);
            if (!payload.IsEmpty && needed.TryGet(payload.Span, out var link))
                needed.Add(link.Value.Span[..1]);
        }
    }

    private sealed record Proposal(ReadOnlyMemory<byte> Encoded) : IProposal
    {
        public bool TryTake(long resultAt) => throw new NotSupportedException();

        public void Accept() => throw new NotSupportedException();

        public void Refuse() => throw new NotSupportedException();

        public void End(long committed) => throw new NotSupportedException();
    }
}
