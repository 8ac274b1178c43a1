using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Loads the native libraries of a replica on another core, while Orleans creates its services. The start needs them in any case,
/// so this adds no work to a silo.
/// </summary>
internal static class LibraryPreload
{
    private static int _hasBegun;

    /// <summary>Does nothing after the first call in a process.</summary>
    public static void Begin()
    {
        if (Environment.ProcessorCount > 1 && Interlocked.Exchange(ref _hasBegun, 1) == 0)
            new Thread(Load) { IsBackground = true, Name = "Raft preload" }.Start();
    }

    private static void Load()
    {
        try
        {
            RocksDbLibrary.Require();

            // A key loads libsodium.
            PeerIdentity.Generate().Dispose();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The start meets the same error, and reports it.
        }
    }
}
