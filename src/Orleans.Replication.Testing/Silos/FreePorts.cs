using System.Net;
using System.Net.Sockets;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// Finds ports on loopback that stay free until they are used. They are below the ports for outgoing connections (from
/// 32768 on Linux, 49152 elsewhere). A port is not handed out again before it is returned. Test processes that run at the
/// same time use different blocks of ports.
/// </summary>
internal static class FreePorts
{
    private const int First = 10_000;
    private const int Blocks = 200;
    private const int PortsPerBlock = 100;

    /// <summary>A process reserves a block by listening on its first port, until the process ends.</summary>
    private static readonly List<TcpListener> Reserved = [];
    private static readonly Queue<int> Unused = [];

    /// <summary>Takes a number of ports.</summary>
    public static int[] Take(int count)
    {
        lock (Unused)
            return [.. Enumerable.Range(0, count).Select(_ => TakeOne())];
    }

    /// <summary>Returns ports that nothing listens on any more, so that a long test run does not use up all ports.</summary>
    public static void Return(IEnumerable<int> ports)
    {
        lock (Unused)
        {
            foreach (var port in ports)
                Unused.Enqueue(port);
        }
    }

    private static int TakeOne()
    {
        while (true)
        {
            if (Unused.Count == 0)
                ReserveBlock();
            var port = Unused.Dequeue();
            using var listener = TryListen(port);
            if (listener is not null)
                return port;
        }
    }

    private static void ReserveBlock()
    {
        for (var i = 0; i < Blocks; i++)
        {
            var first = First + ((Environment.ProcessId + i) % Blocks * PortsPerBlock);
            if (TryListen(first) is not { } listener)
                continue;
            Reserved.Add(listener);
            foreach (var port in Enumerable.Range(first + 1, PortsPerBlock - 1))
                Unused.Enqueue(port);
            return;
        }

        throw new InvalidOperationException($"No port from {First} to {First + (Blocks * PortsPerBlock) - 1} is free.");
    }

    private static TcpListener? TryListen(int port)
    {
        var listener = new TcpListener(IPAddress.Loopback, port);
        try
        {
            listener.Start();
            return listener;
        }
        catch (SocketException)
        {
            listener.Dispose();
            return null;
        }
    }
}
