using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

[Trait("Takes", "long")]
public sealed class IdleSocketsTests
{
    private const int SocketsPerSilo = 100;

    [Fact]
    public async Task Silos_can_restart_and_write_while_an_unauthenticated_peer_occupies_their_ports()
    {
        await using var silos = new ThreeSilos();
        await silos.InitializeAsync();
        using var leave = new CancellationTokenSource();
        var targets = silos.All.Select(silo => Multiaddr.Parse(silo.Replication.GetAddresses(silo.Replication.PeerId)[0])).Select(address =>
        {
            address.TryGetTcpEndPoint(out var target);
            return target!;
        }).ToArray();
        var flood = targets.SelectMany(target => Enumerable.Range(0, SocketsPerSilo).Select(_ => StayAsync(target, leave.Token))).ToArray();

        for (var i = 0; i < 3; i++)
        {
            await silos.RestartAsync(i);
            await silos[i].Group.ReadBarrierAsync(TestContext.Current.CancellationToken);
        }

        await leave.CancelAsync();
        await Task.WhenAll(flood);
    }

    /// <summary>Connects, sends nothing, and connects again whenever it is cut off.</summary>
    private static async Task StayAsync(EndPoint target, CancellationToken leave)
    {
        while (!leave.IsCancellationRequested)
        {
            try
            {
                using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                await socket.ConnectAsync(target, leave);
                await socket.ReceiveAsync(new byte[1], leave);
            }
            catch (Exception error) when (error is SocketException or OperationCanceledException)
            {
                // Cut off, or the silo is restarting.
            }

            await Task.Delay(20, CancellationToken.None);
        }
    }
}
