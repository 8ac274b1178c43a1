namespace Orleans.Replication.Raft.Rules;

/// <summary>A voter's last answer to a leader.</summary>
/// <param name="Age">The time since the leader sent the message, by the leader's clock. The clock was read before sending.</param>
/// <param name="Promise">How long the voter will not vote after it has received the message, by the voter's clock. The voter reports this time in its answer.</param>
internal readonly record struct Confirmation(TimeSpan Age, TimeSpan Promise)
{
    /// <summary>The value for a voter that has not answered.</summary>
    public static readonly Confirmation None = new(TimeSpan.MaxValue, TimeSpan.Zero);

    /// <summary>The leader's own confirmation. A leader does not vote for others while it leads.</summary>
    public static readonly Confirmation Own = new(TimeSpan.Zero, RaftGroupSettings.LongestPromise);
}

/// <summary>Calculates how long a leader can be sure that no other member leads (Raft thesis §6.4.1, "Using clocks to reduce messaging for read-only queries").</summary>
/// <remarks>
/// Why this is correct: a voter that has answered a message does not vote until its promise ends (<see cref="VoteRule.MayVote"/>). The leader measures from the moment
/// <em>before</em> it sent the message, and the voter received the message later. Assume that the two clocks differ by <see cref="RaftOptions.MaxClockDrift"/> at most. Then, while
/// the leader's clock has advanced by less than <see cref="LengthOf"/>, the voter's clock has advanced by less than the promise. If a majority has promised, every other majority
/// contains one of these voters. So no other leader can have committed anything. A leader can end the promises early to transfer leadership, but gives up its lease before that (<see
/// cref="Engine.VotePromise.Reserve"/>).
/// <para>
/// The leader uses the promise that each voter has reported, not its own settings. So the lease is correct while some members use old settings and others new ones.
/// </para>
/// </remarks>
internal static class LeaseRule
{
    /// <summary>The maximum error of two clock readings together, with a safety margin.</summary>
    private static readonly TimeSpan Resolution = TimeSpan.FromMilliseconds(1);

    /// <summary>
    /// Returns how long a leader may rely on a promise, by the leader's clock. If the group's setting was shortened after the promise, only the shorter time counts: the voter may
    /// have lost its disk together with the promise, and may have been admitted again.
    /// </summary>
    public static TimeSpan LengthOf(TimeSpan promise, RaftGroupOptions options) =>
        ((promise < options.MinElectionTimeout ? promise : options.MinElectionTimeout) / (1 + options.MaxClockDrift)) - Resolution;

    /// <summary>True while the leader may rely on a voter's promise. False if the clock went back, because then the age of the answer is unknown.</summary>
    public static bool Covers(in Confirmation answer, RaftGroupOptions options) => answer.Age >= TimeSpan.Zero && answer.Age < LengthOf(answer.Promise, options);

    /// <summary>True while the leader may rely on the promises of a majority.</summary>
    /// <param name="answers">One answer for each voter. The leader uses <see cref="Confirmation.Own"/> for itself.</param>
    /// <param name="options">The group's options.</param>
    public static bool IsHeld(ReadOnlySpan<Confirmation> answers, RaftGroupOptions options)
    {
        var held = 0;
        foreach (var answer in answers)
            held += Covers(answer, options) ? 1 : 0;
        return held > answers.Length / 2;
    }

    /// <summary>Returns how long ago a majority confirmed the leader. Before that moment, no other leader can have committed anything. Null if there was no such confirmation.</summary>
    public static TimeSpan? SinceConfirmed(Confirmation[] answers) =>
        -CommitRule.ReachedByMajority(Array.ConvertAll(answers, answer => -answer.Age.Ticks)) is var age && age < TimeSpan.MaxValue.Ticks ? new TimeSpan(age) : null;
}
