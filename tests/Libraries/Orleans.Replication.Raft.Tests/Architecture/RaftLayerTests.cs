using static Orleans.Replication.Raft.Tests.Architecture.PackageLayers;

namespace Orleans.Replication.Raft.Tests.Architecture;

/// <summary>Holds the layers of the Raft package (docs/internals/architecture.md). An exception that is no longer needed fails too.</summary>
[Trait("Takes", "medium")]
public sealed class RaftLayerTests
{
    private static readonly PackageLayers Layers = new(
        typeof(RaftNode).Assembly,
        "Messages", "Runtime", "Model", "Time", "Diagnostics", "Rules", "Storage", "Log", "Wire", "StateMachine", "Snapshots",
        "Engine",
        "Membership", "Reads", "Proposals", "Versions", "Upkeep", "Upgrade/Format1", "Backups", "Upgrade", "Adapter", "Replica",
        "Serving", PackageLayers.Root, "Consensus");

    [Fact]
    public void Each_folder_is_a_layer() => AssertOnly(Layers.FoldersWithoutLayer());

    [Fact]
    public void Code_uses_no_higher_layer() => AssertOnly(
        Layers.UpwardReferences(),
        "RaftGroupOptions -> RaftGroup"); // The gate is a callback, and receives the group that it guards.

    [Fact]
    public void Using_lines_name_no_higher_layer() => AssertOnly(Layers.UpwardUsings());

    [Fact]
    public void Internal_types_have_the_namespace_of_their_folder() => AssertOnly(
        Layers.FilesInWrongNamespace(),
        "Storage/DiskFlush.cs"); // The Libp2p package compiles this file too.

    [Fact]
    public void Only_the_adapter_and_the_log_use_the_consensus_of_DotNext() => AssertOnly(
        Layers.UsersOf("DotNext.Net", outside: "Adapter").Union(Layers.UsersOf("DotNext.IO", outside: "Adapter")),
        // DotNext reads and writes the log through its own interfaces, which these types implement.
        "GroupLog", "PersistentState", "ReceivedEntry", "NoEntries", "InstalledSnapshot");

    /// <summary>
    /// Leader code takes its term from its leadership (SAFETY 27). A type that acts as the leader must not be listed.
    /// </summary>
    [Fact]
    public void No_leader_code_reads_the_current_term() => AssertOnly(
        Layers.CallersOf(
            "GroupLog.get_Term", "GroupLog.get_WrittenTerm", "EngineContext.get_Term", "DotNextEngine.get_Term",
            "IConsensusEngine.get_Term", "IPersistentState.get_Term"),
        // These own the term, and pass it on.
        "GroupLog", "DotNextCluster", "EngineContext", "DotNextEngine",
        // These act as a follower, a voter or a candidate.
        "Following", "Voting", "Candidacy", "VoteRequests", "ProposalRouter", "ReadIndexSource",
        // These report it.
        "GroupReplica", "ReplicaGauges");

    [Fact]
    public void Only_the_log_creates_and_revokes_a_leadership() => AssertOnly(
        Layers.CallersOf("LeaderTerm..ctor", "LeaderTerm.Revoke"), "GroupLog");
}
