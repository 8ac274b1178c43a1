using System.Buffers;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The memory for received data that the application has not read yet. It consists of blocks of one size, which are reused; the last returned block
/// is used first. All streams of the process share one pool.
/// </summary>
/// <remarks>
/// The shared array pool keeps only about 2 MiB of arrays of one size. A slow reader with a large window needs more. A quarter of all bytes of a fast
/// transfer was then stored in newly allocated memory.
/// </remarks>
internal sealed class ReceiveBlockPool : MemoryPool<byte>
{
    internal const int BlockBytes = 32 * 1024;

    /// <summary>
    /// 16 MiB, the default maximum window of one stream. The pool keeps this many blocks for the next transfer. The garbage collector frees the
    /// others.
    /// </summary>
    internal const int MaxIdleBlocks = 512;

    private readonly Lock _lock = new();
    private readonly Stack<Block> _idle = new();

    /// <summary>The pool that all streams use.</summary>
    internal static new ReceiveBlockPool Shared { get; } = new();

    /// <inheritdoc/>
    public override int MaxBufferSize => BlockBytes;

    internal int IdleBlocks
    {
        get
        {
            lock (_lock)
                return _idle.Count;
        }
    }

    /// <inheritdoc/>
    public override IMemoryOwner<byte> Rent(int minBufferSize = -1)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(minBufferSize, BlockBytes);
        lock (_lock)
        {
            if (_idle.TryPop(out var block))
                return block.Take();
        }

        return new Block(this).Take();
    }

    /// <summary>Does nothing: blocks may still be in use, and the garbage collector frees the others with the pool.</summary>
    protected override void Dispose(bool disposing)
    {
    }

    private void Return(Block block)
    {
        lock (_lock)
        {
            if (_idle.Count < MaxIdleBlocks)
                _idle.Push(block);
        }
    }

    private sealed class Block(ReceiveBlockPool pool) : IMemoryOwner<byte>
    {
        private readonly byte[] _bytes = GC.AllocateUninitializedArray<byte>(BlockBytes);
        private int _isTaken;

        public Memory<byte> Memory => _bytes;

        public Block Take()
        {
            _isTaken = 1;
            return this;
        }

        /// <summary>Returns the block to the pool, only once. Otherwise two streams would get the same memory.</summary>
        public void Dispose()
        {
            if (Interlocked.Exchange(ref _isTaken, 0) == 1)
                pool.Return(this);
        }
    }
}
