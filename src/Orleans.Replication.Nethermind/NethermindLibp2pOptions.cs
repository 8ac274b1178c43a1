namespace Orleans.Configuration;

/// <summary>
/// Options of the transport over Nethermind.Libp2p, in the configuration section <c>Orleans:NethermindLibp2p</c>. The key,
/// the addresses and the limits come from <see cref="RaftReplicationOptions"/>.
/// </summary>
public sealed class NethermindLibp2pOptions
{
    internal const string Section = "Orleans:NethermindLibp2p";

    /// <summary>
    /// True starts the silo also with a version of the library that does not verify its peers, such as 1.0.0-preview.51.
    /// Every process that can connect to this silo, or answer at the address of another one, can then act as a member.
    /// No effect with a version that verifies. Default: false.
    /// </summary>
    public bool NetworkIsTrusted { get; set; }
}
