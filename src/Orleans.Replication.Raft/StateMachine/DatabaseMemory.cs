namespace Orleans.Replication.Raft.StateMachine;

/// <summary>The memory outside the managed heap that all databases of the process share.</summary>
/// <param name="WriteBufferBytes">The approximate maximum for changes that are not on disk yet.</param>
/// <param name="CacheBytes">For blocks that were read from disk, with indexes and filters.</param>
internal readonly record struct DatabaseMemory(uint WriteBufferBytes, uint CacheBytes)
{
    /// <summary>
    /// Returns the limits for a process with this <see cref="HeapBudget.HeapBytes"/>. In a container, .NET leaves a third
    /// of that size for everything outside its heap. The databases take a quarter.
    /// </summary>
    public static DatabaseMemory Beside(long heapBytes) =>
        new((uint)Math.Clamp(heapBytes / 6, 64 << 20, 256 << 20), (uint)Math.Clamp(heapBytes / 12, 16 << 20, 64 << 20));
}
