using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Membership;

/// <summary>Finds the members that committed configurations have removed. Reports each removal once, to one of the callers.</summary>
internal sealed class RemovedMembers
{
    private LoggedConfiguration? _newest;

    /// <param name="committed">A committed configuration. Another thread may have passed a newer one since it was read.</param>
    /// <returns>The ids of the members that were removed since the newest configuration of earlier calls.</returns>
    public IReadOnlyList<string> Find(LoggedConfiguration committed)
    {
        LoggedConfiguration? before;
        do
        {
            before = Volatile.Read(ref _newest);
            if (before?.Index >= committed.Index)
                return [];
        }
        while (!ReferenceEquals(Interlocked.CompareExchange(ref _newest, committed, before), before));
        return before is null ? [] : Missing(before.Configuration, committed.Configuration);
    }

    private static string[] Missing(GroupConfiguration before, GroupConfiguration now) =>
        [.. before.Members.Select(member => member.Id).Where(id => now.Find(id) is null)];
}
