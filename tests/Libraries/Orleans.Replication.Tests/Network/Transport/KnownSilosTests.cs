using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Network.Transport;

public sealed class KnownSilosTests
{
    /// <summary>A removed silo may still connect, to learn of its removal. But this silo must not relay for it any more.</summary>
    [Fact]
    public async Task A_removed_member_may_connect_but_is_not_relayed()
    {
        await using var transport = new Libp2pTransport(new Libp2pHost(new Libp2pOptions()));
        var relayed = transport.Relayed;
        var silos = new KnownSilos(transport, Options.Create(new RaftReplicationOptions()), new());
        using var staying = PeerIdentity.Generate();
        using var removed = PeerIdentity.Generate();
        silos.Follow([Member(staying), Member(removed)]);
        Assert.True(relayed.Contains(removed.PeerId));

        silos.Follow([Member(staying)]);
        Assert.True(silos.MayConnect(removed.PeerId.ToString()));
        Assert.False(relayed.Contains(removed.PeerId));
        Assert.True(relayed.Contains(staying.PeerId));
    }

    /// <summary>A transport may raise its events while it holds a lock that its methods need too. A handler that waits for such a method would cause a deadlock.</summary>
    [Fact]
    public async Task Events_of_the_transport_do_not_wait_for_calls_to_the_transport()
    {
        await using var transport = new EventsDuringCalls();
        var silos = new KnownSilos(transport, Options.Create(new RaftReplicationOptions()), new());
        using var identity = PeerIdentity.Generate();
        var member = Member(identity);

        silos.Follow([member]);
        Assert.Equal(1, silos.Missing);
        Assert.False(silos.IsUnseen(member.Id));
        Assert.Empty(silos.AddressesOf(member.Id));
        silos.Follow([]);
    }

    private static RaftPeer Member(PeerIdentity identity) => new(identity.PeerId.ToString(), new SiloEndPoint(identity.PeerId.ToString(), []));

    /// <summary>In each call about a peer, another thread reports that the peer has connected and disconnected. The call waits for that thread.</summary>
    private sealed class EventsDuringCalls : ISiloTransport
    {
        public event Action<string>? PeerConnected;
        public event Action<string>? PeerDisconnected;

        public string PeerId => "local";

        public void KeepConnected(string peerId, IReadOnlyList<string> addresses) => RaiseEvents(peerId);

        public void StopKeepingConnected(string peerId) => RaiseEvents(peerId);

        public bool IsConnected(string peerId)
        {
            RaiseEvents(peerId);
            return false;
        }

        public IReadOnlyList<string> GetAddresses(string peerId)
        {
            RaiseEvents(peerId);
            return [];
        }

        public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) => throw new NotSupportedException();

        public Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken) => throw new NotSupportedException();

        public ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken) => throw new NotSupportedException();

        public Task DisconnectAsync(string peerId) => throw new NotSupportedException();

        public ValueTask DisposeAsync() => default;

        private void RaiseEvents(string peerId)
        {
            var thread = new Thread(() =>
            {
                PeerConnected?.Invoke(peerId);
                PeerDisconnected?.Invoke(peerId);
            });
            thread.Start();
            Assert.True(thread.Join(TimeSpan.FromSeconds(30)), "A handler of an event waits for a call to the transport.");
        }
    }
}
