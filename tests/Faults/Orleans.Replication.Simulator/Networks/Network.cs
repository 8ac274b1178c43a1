using System.Net;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Simulator;

// In the namespace of its folder, the namespace Orleans.Replication.Network would hide this class.
namespace Orleans.Replication.Simulator;

/// <summary>Ordered byte streams between machines. An address is a <see cref="DnsEndPoint"/> with a machine's id.</summary>
internal sealed class Network(Simulation sim)
{
    private static readonly TimeSpan DialTimeout = Seconds(5);

    private readonly Dictionary<(Machine From, Machine To), Link> _links = [];
    private readonly Dictionary<(Machine Machine, int Port), Listener> _listeners = [];
    private readonly List<StreamEnd> _silent = [];
    private readonly List<string> _protocols = [];

    /// <summary>The machines that have an IP address.</summary>
    public List<Peer> Peers { get; } = [];

    /// <summary>The round trip of all links, unless a link has its own.</summary>
    public TimeSpan RoundTrip { get; set; } = Ms(0.5);

    /// <summary>The speed of all links, unless a link has its own.</summary>
    public double Megabits { get; set; } = 1000;

    /// <summary>How many bytes a stream accepts before they are sent. The sender cannot see the progress of these.</summary>
    public int SendBufferBytes { get; set; } = 256 << 10;

    /// <summary>True if a dial over a cut link fails at once. Otherwise it waits for some seconds.</summary>
    public bool FailsFast { get; set; }

    /// <summary>The number of stream ends that are open.</summary>
    public int OpenStreams { get; set; }

    public IEnumerable<Link> Links => _links.Values;

    /// <summary>One direction between two machines.</summary>
    public Link this[Machine from, Machine to] =>
        _links.TryGetValue((from, to), out var link) ? link : _links[(from, to)] = new Link(sim, from, to);

    /// <summary>Returns the links from and to a machine.</summary>
    public IEnumerable<Link> LinksOf(Machine machine) =>
        sim.Machines.Where(other => other != machine).SelectMany(other => new[] { this[machine, other], this[other, machine] });

    public Peer PeerAt(IPAddress address) => Peers.Single(peer => peer.Address.Equals(address));

    /// <summary>Each protocol of libp2p has a port of its own.</summary>
    public int PortOf(string protocol)
    {
        if (!_protocols.Contains(protocol))
            _protocols.Add(protocol);
        return _protocols.IndexOf(protocol);
    }

    /// <summary>Accepts streams, until the listener is unbound or its process ends.</summary>
    public IConnectionListener Listen(SimProcess process, int port)
    {
        var key = (process.Machine!, port);
        var listener = _listeners[key] = new Listener(process, port, () => _listeners.Remove(key));
        process.OnKill(listener.Close);
        return listener;
    }

    /// <summary>Returns a factory that connects to this port, whichever port an address has.</summary>
    public IConnectionFactory Dialer(SimProcess process, int port) => new PortDialer(this, process, port);

    /// <summary>Opens a stream. Its <see cref="BaseConnectionContext.ConnectionId"/> is the id of the other machine.</summary>
    /// <exception cref="IOException">The machine cannot be reached, or does not listen.</exception>
    public async ValueTask<ConnectionContext> ConnectAsync(SimProcess process, string host, int port, CancellationToken token)
    {
        var from = process.Machine!;
        var to = sim.Machines.FirstOrDefault(machine => machine.Id == host) ?? throw new IOException($"'{host}' is unknown.");
        var (there, back) = (this[from, to], this[to, from]);
        await sim.Delay(there.OneWay + back.OneWay).WaitAsync(token);
        for (var end = sim.Now + DialTimeout; there.IsCut || back.IsCut || !to.HasPower; await sim.Delay(Seconds(1)).WaitAsync(token))
        {
            if (FailsFast || sim.Now >= end)
                throw new IOException($"{to} cannot be reached.");
        }

        if (!_listeners.TryGetValue((to, port), out var listener))
            throw new IOException($"{to} refuses the connection.");
        var (near, far) = (new StreamEnd(sim, process, there), new StreamEnd(sim, listener.Process, back));
        (near.Other, far.Other) = (far, near);
        sim.Scheduler.After(TimeSpan.Zero, listener.Process, () => listener.Add(far));
        return near;
    }

    /// <summary>Remembers a stream of a machine without power. Its peer learns of the end when the machine is back.</summary>
    public void AddSilent(StreamEnd end) => _silent.Add(end);

    public void OnBoot(Machine machine)
    {
        _silent.FindAll(end => end.Link.From == machine).ForEach(end => end.SendReset());
        _silent.RemoveAll(end => end.Link.From == machine);
    }

    private sealed class PortDialer(Network network, SimProcess process, int port) : IConnectionFactory
    {
        public ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken) =>
            network.ConnectAsync(process, ((DnsEndPoint)endpoint).Host, port, cancellationToken);
    }

    private sealed class Listener(SimProcess process, int port, Action closed) : IConnectionListener
    {
        private readonly Channel<ConnectionContext> _accepted = Channel.CreateUnbounded<ConnectionContext>();
        private bool _isClosed;

        public SimProcess Process => process;

        public EndPoint EndPoint { get; } = new DnsEndPoint(process.Machine!.Id, port);

        public void Add(StreamEnd end)
        {
            if (!_accepted.Writer.TryWrite(end))
                end.Abort();
        }

        public void Close()
        {
            if (!_isClosed)
                closed();
            _isClosed = true;
        }

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken) =>
            await _accepted.Reader.WaitToReadAsync(cancellationToken) && _accepted.Reader.TryRead(out var end) ? end : null;

        public ValueTask UnbindAsync(CancellationToken cancellationToken) => DisposeAsync();

        public ValueTask DisposeAsync()
        {
            Close();
            _accepted.Writer.TryComplete();
            while (_accepted.Reader.TryRead(out var end))
                end.Abort();
            return default;
        }
    }
}
