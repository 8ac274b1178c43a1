using System.Collections.Immutable;

namespace Orleans.Configuration;

public sealed partial record RaftReplicationOptions
{
    /// <summary>The name of an option for each assignment to it. Immutable, because copies of the record share it.</summary>
    private ImmutableList<string> _assignments = [];

    /// <summary>True in a cluster of Orleans.Replication.Testing, which replaces the addresses and the number of voters.</summary>
    internal bool IsInTestCluster { get; set; }

    /// <summary>
    /// True if the code or the configuration has set an option, even to its default. Each run of .NET's binder assigns all
    /// options, also those without a setting. Such runs show as assignments of the same object to <see cref="Limits"/>.
    /// </summary>
    internal bool IsAssigned(string option) =>
        _assignments.Count(name => name == option) > _assignments.Count(name => name == nameof(Limits));

    /// <summary>Sets the options whose default is another one with <see cref="Discovery"/>, unless they have a value.</summary>
    internal void ApplyDiscoveryDefaults()
    {
        if (Discovery.Count == 0)
            return;

        // Silos that are not founders join the group, and replace a voter that is lost.
        if (JoinToken is null)
            (JoinToken, PreviousJoinToken) = (ClusterSecret, PreviousJoinToken ?? PreviousClusterSecret);
        AutoAdmit |= !IsAssigned(nameof(AutoAdmit));
        ReplaceDeadVoters |= !IsAssigned(nameof(ReplaceDeadVoters));
        if (!IsAssigned(nameof(MaxVoters)) && MaxVoters == new RaftReplicationOptions().MaxVoters)
            MaxVoters = Voters;
    }

    /// <summary>Sets the default of <see cref="RefuseBreakingChanges"/>. That does not count for <see cref="IsAssigned"/>.</summary>
    internal void RefuseBreaksByDefault(bool refuses)
    {
        var before = _assignments;
        RefuseBreakingChanges = refuses;
        _assignments = before;
    }

    private protected override void OnAssigned(string option) => _assignments = _assignments.Add(option);
}
