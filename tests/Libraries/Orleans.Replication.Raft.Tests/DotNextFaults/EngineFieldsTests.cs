using DotNext.Net.Cluster.Consensus.Raft;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>Every start of a node checks the private fields of DotNext.</summary>
public sealed class EngineFieldsTests
{
    [Fact]
    public void An_engine_without_the_fields_is_refused_with_their_names()
    {
        var error = Assert.Throws<NotSupportedException>(() => EngineFields.Require(typeof(object), null));

        Assert.Contains(
            "electionTimeoutProvider, electionTimeout, lastUpdated, state, refreshEvent, suppressionEvent.", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Only_the_missing_fields_are_named()
    {
        var error = Assert.Throws<NotSupportedException>(() => EngineFields.Require(typeof(RaftCluster<PeerMember>), typeof(object)));

        Assert.Contains("needs: refreshEvent, suppressionEvent.", error.Message, StringComparison.Ordinal);
    }
}
