using System.ComponentModel;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Orleans.Replication.Nemesis.Http;

/// <summary>Connections inside another network namespace. They work while that namespace is cut off from all others.</summary>
internal static partial class NamespaceSocket
{
    private const int NetworkNamespace = 0x40000000;

    /// <summary>Connects to an address as a process in the namespace would.</summary>
    public static async ValueTask<Stream> ConnectAsync(string name, DnsEndPoint endPoint, CancellationToken cancellationToken)
    {
        var socket = Open(name, SocketType.Stream);
        socket.NoDelay = true;
        try
        {
            await socket.ConnectAsync(endPoint, cancellationToken);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Opens an IPv4 socket. It stays in the namespace in which it was opened, whichever thread uses it later.</summary>
    public static Socket Open(string name, SocketType type)
    {
        using var own = File.OpenHandle("/proc/thread-self/ns/net");
        using var other = File.OpenHandle($"/run/netns/{name}");
        Enter(other);
        try
        {
            return new Socket(AddressFamily.InterNetwork, type, ProtocolType.Unspecified);
        }
        finally
        {
            Enter(own);
        }
    }

    private static void Enter(SafeFileHandle file)
    {
        if (SetNamespace(file, NetworkNamespace) != 0)
            throw new Win32Exception();
    }

    // Moves the calling thread only.
    [LibraryImport("libc", EntryPoint = "setns", SetLastError = true)]
    private static partial int SetNamespace(SafeFileHandle file, int kind);
}
