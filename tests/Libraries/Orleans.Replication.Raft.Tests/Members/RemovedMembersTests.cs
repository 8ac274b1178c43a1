using System.Net;

namespace Orleans.Replication.Raft.Tests.Members;

public sealed class RemovedMembersTests
{
    [Fact]
    public void A_removal_is_reported_once_although_a_slow_thread_passes_an_older_configuration()
    {
        var (removed, older, newer) = (new RemovedMembers(), At(1, "abc"), At(5, "abd"));
        Assert.Empty(removed.Find(older));
        Assert.Equal(["c"], removed.Find(newer));
        Assert.Empty(removed.Find(older));
        Assert.Empty(removed.Find(newer));
        Assert.Equal(["a", "b"], removed.Find(At(9, "d")));
    }

    private static LoggedConfiguration At(long index, string ids) =>
        new(index, GroupConfiguration.Of([.. ids.Select(id => new RaftPeer($"{id}", new DnsEndPoint($"{id}", 1)))]));
}
