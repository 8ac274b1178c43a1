using Orleans.Replication.Raft.Tests.Architecture;
using static Orleans.Replication.Raft.Tests.Architecture.PackageLayers;

namespace Orleans.Replication.Libp2p.Tests.Architecture;

/// <summary>Holds the layers of the libp2p package (docs/internals/architecture.md). An exception that is no longer needed fails too.</summary>
[Trait("Takes", "medium")]
public sealed class Libp2pLayerTests
{
    private static readonly PackageLayers Layers = new(
        typeof(Libp2pHost).Assembly,
        "Errors", "Multiformats", "Identity", "Addresses", "Yamux", "Model", "Records", "Diagnostics",
        "Transport", "Security", "Multistream", "Swarm", "Protocols", "Relay",
        Root, "Connections", "Hosting");

    [Fact]
    public void Each_folder_is_a_layer() => AssertOnly(Layers.FoldersWithoutLayer());

    [Fact]
    public void Code_uses_no_higher_layer() => AssertOnly(
        Layers.UpwardReferences(),
        "IConnectionGater -> Libp2pConnection"); // Public: the options contain the gater, and it judges finished connections.

    [Fact]
    public void Using_lines_name_no_higher_layer() => AssertOnly(Layers.UpwardUsings());

    [Fact]
    public void Internal_types_have_the_namespace_of_their_folder() => AssertOnly(
        Layers.FilesInWrongNamespace(),
        // Orleans sends the full names of exceptions to other silos, which may run an earlier release.
        "Identity/IdentityFileException.cs",
        "Model/IConnectionGater.cs",
        "Model/Libp2pOptions.cs",
        "Model/PeerExceptions.cs",
        "Multistream/NegotiationExceptions.cs",
        "Yamux/StreamLimitExceededException.cs",
        "Yamux/YamuxExceptions.cs");
}
