using Orleans.Replication.Raft.Tests.Architecture;
using static Orleans.Replication.Raft.Tests.Architecture.PackageLayers;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>Holds the layers of the silo package (docs/internals/architecture.md). An exception that is no longer needed fails too.</summary>
[Trait("Takes", "medium")]
public sealed class SiloLayerTests
{
    private static readonly PackageLayers Layers = new(
        typeof(IReplicationHost).Assembly,
        "Model", "Internals", "Lifecycle",
        "Network/Rpc", "Network/Transport",
        "Groups/Tables", "Groups/States", "Groups/Catalog", "Groups/ReadLeases",
        "Groups", "Groups/Collections", "Groups/Messages", "Groups/Access",
        "Serialization",
        "Cluster/Messages", "Cluster/Identity", "Cluster/Sites", "Cluster/Discovery", "Cluster/Shards", "Cluster/Joining",
        "Cluster/Backups/Restores", "Cluster/Contracts", "Cluster/Catalog",
        "Cluster/Backups", "Cluster/Migrations", "Cluster/Backups/Schedule", "Cluster/Moves", "Cluster/Leaving",
        "Cluster/Administration",
        "ProviderSupport", "Jobs", "Data", "Providers/*",
        "Hosting/Health", "Hosting");

    private static readonly PackageLayers Values = new(
        SiloPackage.Values,
        "Common", "Internals", "Classes", "Binary", "Records", "Shapes", "RoundTrips", "Json", "TextJson", "Kept", "States", "TypeNames",
        "Values", "Contracts", "Builds", "Data");

    [Fact]
    public void Each_folder_is_a_layer() => AssertOnly(Layers.FoldersWithoutLayer().Concat(Values.FoldersWithoutLayer()));

    [Fact]
    public void The_code_for_values_uses_no_higher_layer() => AssertOnly(Values.UpwardReferences());

    [Fact]
    public void Code_uses_no_higher_layer_and_no_other_provider() => AssertOnly(
        Layers.UpwardReferences(),
        "DataKinds -> BuiltInKinds"); // The list of the kinds. The tool reads it too, and has no services.

    /// <summary>A role can be out of date by the next line. <c>LeaderJobs</c> cancels a job with its leadership instead.</summary>
    [Fact]
    public void Jobs_on_data_do_not_ask_for_the_role()
    {
        var types = typeof(IReplicationHost).Assembly.GetTypes()
            .Where(type => type.Namespace?.Split('.') is [_, _, "Data" or "Providers" or "Jobs", ..]).Select(type => type.Name);
        AssertOnly(
            Layers.CallersOf("RaftGroup.get_Role", "RaftGroup.get_Leadership", "RaftGroupStatus.get_Role").Intersect(types),
            "LeaderJobs",
            "ReplicaLocator"); // Places grains beside the leader, and changes no data.
    }

    [Fact]
    public void The_rooms_of_streams_use_only_lower_ones()
    {
        const string Streams = "Providers/Streams";
        var rooms = new PackageLayers(
            typeof(IReplicationHost).Assembly,
            $"{Streams}/Logs", $"{Streams}/Publishing", $"{Streams}/Reading", $"{Streams}/Delivering", Streams);
        AssertOnly(rooms.UpwardReferences(within: Streams));
    }

    [Fact]
    public void Using_lines_name_no_higher_layer_and_no_other_provider() => AssertOnly(Layers.UpwardUsings());

    [Fact]
    public void Internal_types_have_the_namespace_of_their_folder() => AssertOnly(
        Layers.FilesInWrongNamespace(),
        // Orleans sends the full names of these exceptions to other silos, which may run an earlier release.
        "Network/Rpc/RpcExceptions.cs");
}
