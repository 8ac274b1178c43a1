namespace Orleans.Replication.Raft.Model;

/// <summary>The members of a group and their roles (<see cref="Rules.ConfigurationRule"/>).</summary>
internal sealed class GroupConfiguration
{
    /// <inheritdoc cref="RaftGroup.MaxVoters"/>
    public const int MaxVoters = 7;

    private readonly RaftMember[] _members;

    /// <param name="members">The members. Each id must occur only once.</param>
    public GroupConfiguration(IEnumerable<RaftMember> members)
    {
        _members = [.. members.OrderBy(member => member.Id, StringComparer.Ordinal)];
        Voters = [.. _members.Where(member => member.Role == RaftMemberRole.Voter)];
    }

    /// <summary>All members, sorted by id.</summary>
    public IReadOnlyList<RaftMember> Members => _members;

    /// <summary>The members that vote and count for majorities.</summary>
    public IReadOnlyList<RaftMember> Voters { get; }

    /// <summary>Creates the first configuration of a group.</summary>
    public static GroupConfiguration Of(IEnumerable<RaftPeer> voters) => new(voters.Select(voter => new RaftMember(voter.Id, voter.EndPoint, RaftMemberRole.Voter)));

    /// <remarks>Each proposal and each read asks for its own member, so this allocates nothing.</remarks>
    public RaftMember? Find(string id)
    {
        foreach (var member in _members)
        {
            if (member.Id == id)
                return member;
        }

        return null;
    }

    public bool IsVoter(string id) => Find(id)?.Role == RaftMemberRole.Voter;

    /// <inheritdoc/>
    public override string ToString() => string.Join(", ", _members.Select(member => $"{member.Id} ({member.Role})"));

    /// <summary>Returns a copy with a member added, or replaced if its id exists already.</summary>
    public GroupConfiguration With(RaftMember member) => new(_members.Where(other => other.Id != member.Id).Append(member));

    public GroupConfiguration Without(string id) => new(_members.Where(member => member.Id != id));
}

/// <summary>A configuration with the index of its log entry; 0 for the group's first configuration.</summary>
internal sealed record LoggedConfiguration(long Index, GroupConfiguration Configuration);

/// <summary>
/// The configurations in a log. The last one is used, even if it is not committed. If its entry is removed from the log, the previous one is used again (Raft thesis §4.1). Any
/// thread can read. Changes are not thread-safe.
/// </summary>
internal sealed class ConfigurationHistory
{
    private readonly LoggedConfiguration _bootstrap;
    private volatile LoggedConfiguration[] _known;

    /// <param name="bootstrap">The first configuration. Configurations in earlier log entries are ignored.</param>
    /// <param name="applied">The last configuration in the state; null if the state contains none.</param>
    public ConfigurationHistory(LoggedConfiguration bootstrap, LoggedConfiguration? applied)
    {
        _bootstrap = bootstrap;
        _known = [applied?.Index > bootstrap.Index ? applied : bootstrap];
    }

    /// <summary>The configuration that is used now.</summary>
    public LoggedConfiguration Current => _known[^1];

    /// <summary>Returns the last configuration at or before a log index.</summary>
    public LoggedConfiguration At(long index)
    {
        var known = _known;
        return Array.FindLast(known, logged => logged.Index <= index) ?? known[0];
    }

    /// <summary>Adds a configuration whose entry was appended to the log.</summary>
    public void Append(long index, GroupConfiguration configuration)
    {
        if (index > Current.Index)
            _known = [.. _known, new LoggedConfiguration(index, configuration)];
    }

    /// <summary>Removes the configurations of all entries from an index on.</summary>
    public void TruncateFrom(long index)
    {
        if (Current.Index >= index && index > 0)
            _known = Array.FindAll(_known, logged => logged.Index < index) is { Length: > 0 } left ? left : [_bootstrap];
    }

    /// <summary>Replaces the configurations up to an index by the one in a snapshot.</summary>
    /// <param name="index">The last log entry in the snapshot.</param>
    /// <param name="installed">The last configuration in the snapshot; null if it contains none.</param>
    public void Install(long index, LoggedConfiguration? installed) =>
        _known = [installed ?? _bootstrap, .. _known.Where(logged => logged.Index > index)];

    /// <summary>Removes configurations that are not needed any more: all before the last committed one.</summary>
    public void Forget(long committed)
    {
        var oldest = At(committed);
        if (_known[0] != oldest && oldest.Index <= committed)
            _known = [.. _known.SkipWhile(logged => logged != oldest)];
    }
}
