using System.Diagnostics;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>
/// Damages every file of a member in every way, in a group of three on real disks (SAFETY 10, 12). The member must never give a wrong answer. It must be repaired, or refuse to
/// start with a reason. The results are the table in <c>DamageMatrix.md</c>.
/// Set the environment variable <c>REPLICATION_WRITE_DAMAGE_TABLE=1</c> to write this file.
/// </summary>
[Trait("Takes", "long")]
public sealed class DamageMatrixTests
{
    private const string Keys = "key-";
    private const int KeyCount = 8;

    /// <summary>The text for a result without an explanation. No row may contain it.</summary>
    private const string Unexplained = "unexplained";

    /// <summary>Parts of error messages, and the text for each of them in the table.</summary>
    private static readonly (string Words, string Found)[] Signs =
    [
        ("does not contain a number", "it contains no number"),
        ("the file 'members', which names the owner, is missing", "the owner of the folder is unknown"),
        ("or is too short", "it is damaged"),
        ("no record of this member's term and vote", "all data of the group is missing"),
        ("is missing", "it is missing"),
        ("it ends at entry", "the log ends before the state"),
        ("of 'MANIFEST-", "a record in it is damaged"),
        ("checksum", "it is damaged"),
        ("is damaged", "it is damaged"),
        ("cannot be opened", "the database cannot be opened"),
        ("cannot be read", "the database cannot be read"),
    ];

    [Fact]
    public async Task A_damaged_member_gives_no_wrong_answer_and_is_repaired_or_refuses_to_start()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var member = cluster.Followers.First();

        // The member was admitted by its peers, so it has voted.
        await member.StopAsync();
        member.Wipe();
        await member.StartAsync();
        await WaitUntilWholeAsync(member);
        var rows = new List<string>();
        foreach (var row in DamageCase.All)
        {
            var (watch, rounds) = (Stopwatch.StartNew(), rows.Count);
            rows.Add($"| {row.What} | `{(row.Pattern.Length == 0 ? "." : row.Pattern)}` | {NameOf(row.Kind)}{(row.IsKilled ? ", after a kill" : string.Empty)} | {await InflictAsync(cluster, member, row, rounds)} |");
            TestContext.Current.SendDiagnosticMessage($"{watch.ElapsedMilliseconds} ms {rows[^1]}");
        }

        await CompareAsync(rows);
    }

    private static async Task<string> InflictAsync(TestCluster cluster, TestMember member, DamageCase row, int round)
    {
        var value = "value-" + round;
        var leader = await cluster.WaitForLeaderAsync();
        for (var i = 0; i < KeyCount; i++)
        {
            await leader.Group.ProposeAsync(KeyValueTable.Put(Keys + i, value));
            if (i == KeyCount / 2)
            {
                await member.Group.ReadBarrierAsync();
                await member.Group.TakeSnapshotAsync();
            }
        }

        await member.Group.ReadBarrierAsync();
        var folder = Path.Combine(member.Folder, "groups", "default");
        if (row.IsKilled)
            await member.StopAsKilledAsync();
        else
            await member.StopAsync();

        var before = Quarantines(folder);
        var found = row.Find(member.Folder);
        Inflicted.On(found, row.Kind);
        try
        {
            await member.StartAsync();
        }
        catch (RaftStorageException e)
        {
            // Do the same as an operator.
            await member.StopAsync();
            member.Wipe();
            await member.StartAsync();
            await RequireRightAnswersAsync(cluster, member, value, row);
            return $"refused to start: {SignIn(e.Message)}";
        }

        var atStart = Quarantines(folder).Except(before).ToList();
        await RequireRightAnswersAsync(cluster, member, value, row);
        var moved = Quarantines(folder).Except(before).ToList();
        if (moved.Count == 0)
            return "continued; " + (NoHarm.Because(row) ?? $"{Unexplained}: nothing says why that does no harm ({Path.GetFileName(found)}, used {LogEnd.In(found)})");
        var reason = SignIn(await File.ReadAllTextAsync(Path.Combine(Assert.Single(moved), "reason.txt")));
        var isSnapshot = !File.Exists(Path.Combine(moved[0], "members")) && !Directory.Exists(Path.Combine(moved[0], "state"));
        return $"{(isSnapshot ? "snapshot moved to quarantine and replaced" : "quarantined, restored by its peers")}; found {(atStart.Count > 0 ? "at the start" : "when it was read")}: {reason}";
    }

    /// <summary>Reads until the member is repaired. Every answer before that must be correct.</summary>
    private static async Task RequireRightAnswersAsync(TestCluster cluster, TestMember member, string value, DamageCase row)
    {
        for (var i = 0; i < KeyCount; i++)
        {
            try
            {
                Assert.Equal((row, value), (row, await member.ReadLinearizableAsync(Keys + i)));
            }
            catch (Exception e) when (e is GroupUnavailableException or RaftStorageException)
            {
                // The member refuses to answer. That is correct, too.
            }
        }

        await WaitUntilWholeAsync(member);
        for (var i = 0; i < KeyCount; i++)
            Assert.Equal((row, value), (row, await member.ReadLinearizableAsync(Keys + i)));
        await cluster.ReplicasAreEqualAsync();
    }

    private static Task WaitUntilWholeAsync(TestMember member) =>
        Eventually.TrueAsync("the member to be whole", () => member.Group.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null, Fault: null });

    private static string[] Quarantines(string folder) => Directory.Exists(folder) ? Directory.GetDirectories(folder, "quarantine-*") : [];

    private static string SignIn(string reason) => Array.Find(Signs, sign => reason.Contains(sign.Words, StringComparison.Ordinal)).Found
        ?? $"{Unexplained}: '{reason}'";

    private static string NameOf(DamageKind kind) => kind switch
    {
        DamageKind.FlippedBit => "a flipped bit",
        DamageKind.TornTail => "torn tail",
        DamageKind.ZeroedPage => "zeroed page",
        _ => "missing",
    };

    private static async Task CompareAsync(List<string> rows)
    {
        var path = DamageTable.Path;
        var text = DamageTable.Head + string.Join('\n', rows) + "\n";
        if (Environment.GetEnvironmentVariable("REPLICATION_WRITE_DAMAGE_TABLE") == "1")
            await File.WriteAllTextAsync(path, text);
        if (rows.Find(row => row.Contains(Unexplained, StringComparison.Ordinal)) is { } unexplained)
            Assert.Fail(unexplained);
        Assert.Equal(text, await File.ReadAllTextAsync(path), ignoreLineEndingDifferences: true);
    }
}
