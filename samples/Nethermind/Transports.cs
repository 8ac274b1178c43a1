namespace Consensus;

/// <summary>The transports of the peers, one for each. With the argument <c>mixed</c>, one of them is our own libp2p host.</summary>
internal static class Transports
{
    public static ITransport[] Create() =>
        [new NethermindPeer(), new NethermindPeer(), Environment.GetCommandLineArgs().Contains("mixed") ? new Libp2pTransport() : new NethermindPeer()];
}
