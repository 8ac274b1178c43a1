namespace Orleans.Replication.Raft.Tests.Rules;

/// <summary>Tests how long a leader can be sure that no other member leads (Raft thesis §6.4.1).</summary>
public sealed class LeaseRuleTests
{
    private static readonly RaftGroupOptions Options = new() { Voters = [], Tables = [], MinElectionTimeout = TimeSpan.FromMilliseconds(300), MaxClockDrift = 0.2 };

    /// <summary>The format of the answers: "own" for the leader itself, "none" for a voter that has not answered, otherwise "age/promise" in milliseconds.</summary>
    [Fact]
    public void A_leader_has_a_lease_while_the_promises_of_a_majority_are_valid() => RuleTable.Holds(
        """
        answers                | lease | because
        own                    | True  | it is the only voter
        own 0/300 none         | True  | two of three have promised
        own none none          | False | one of three is not a majority
        own 248/300 none       | True  | 300 ms, less the drift of the clocks by a fifth, less a millisecond, are 249
        own 249/300 none       | False | the voter's clock may be that much faster, and its promise over
        own 130/150 none       | False | the voter has promised less
        own 300/4000 none      | False | the voter has promised more, and may have lost its disk and the promise since
        own 300/300 0/300      | True  | the newest answers count
        own 0/300 0/300 none none | True | three of five have promised
        own 0/300 300/300 none none | False | the promise of the third is over
        own -1000/300 none     | False | the clock went back, and proves nothing
        """,
        row => LeaseRule.IsHeld(Answers(row), Options));

    [Fact]
    public void SinceConfirmed_returns_the_age_of_the_last_confirmation_by_a_majority() => RuleTable.Holds(
        """
        answers              | milliseconds ago | because
        own 100/300 200/300  | 100              | the leader and one voter are a majority
        own none none        | -                | a majority has never answered
        own 100/300 200/300 250/300 none | 200  | the third of five answered a message of that age
        """,
        row => LeaseRule.SinceConfirmed(Answers(row))?.TotalMilliseconds);

    private static Confirmation[] Answers(Row row) => [.. row.Words(0).Select(answer => answer switch
    {
        "own" => Confirmation.Own,
        "none" => Confirmation.None,
        _ => new Confirmation(Milliseconds(answer.Split('/')[0]), Milliseconds(answer.Split('/')[1])),
    })];

    private static TimeSpan Milliseconds(string number) => TimeSpan.FromMilliseconds(int.Parse(number, System.Globalization.CultureInfo.InvariantCulture));
}
