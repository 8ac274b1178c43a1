using System.Net;

namespace Orleans.Replication.Simulator;

/// <summary>A machine with an IP address and a libp2p identity.</summary>
internal abstract class Peer
{
    protected Peer(Simulation sim, Machine machine)
    {
        sim.Network.Peers.Add(this);
        (Sim, Machine, Address) = (sim, machine, new([10, 0, 0, (byte)sim.Network.Peers.Count]));
        PeerId = DrawPeerId();
    }

    public Simulation Sim { get; }

    public Machine Machine { get; }

    public IPAddress Address { get; }

    /// <summary>The identity in the data folder; without a folder, that of the process.</summary>
    public string PeerId { get; set; }

    public override string ToString() => $"{Machine} ({PeerId[^6..]})";

    protected string DrawPeerId()
    {
        // The identity multihash of an Ed25519 key.
        byte[] id = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20, .. new byte[32]];
        Sim.Dice.NextBytes(id.AsSpan(6));
        return Libp2p.PeerId.Parse(SimpleBase.Base58.Bitcoin.Encode(id)).ToString();
    }
}
