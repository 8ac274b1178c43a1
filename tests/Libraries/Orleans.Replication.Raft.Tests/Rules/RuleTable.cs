using System.Globalization;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Rules;

/// <summary>Tests a rule with a table. Each line is one case. The last two columns contain the expected result and the reason.</summary>
internal static class RuleTable
{
    public static void Holds(string table, Func<Row, object?> ask)
    {
        var rows = table.Split('\n').Skip(1).ToList();
        Assert.NotEmpty(rows);
        Assert.All(rows, line =>
        {
            var row = new Row([.. line.Split('|', StringSplitOptions.TrimEntries)]);
            var answer = string.Create(CultureInfo.InvariantCulture, $"{ask(row) ?? "-"}");
            Assert.True(row.Expected == answer, $"The answer is {answer}, and not as in: {line}");
        });
    }
}

/// <summary>One line of a table.</summary>
internal sealed class Row(string[] cells)
{
    public string Expected => cells[^2];

    /// <summary>Returns a cell; null for "-".</summary>
    public string? this[int column] => cells[column] == "-" ? null : cells[column];

    public bool Yes(int column) => cells[column] == "yes";

    public long Number(int column) => Numbers(column).Single();

    public long[] Numbers(int column) => [.. Words(column).Select(word => long.Parse(word, CultureInfo.InvariantCulture))];

    public string[] Words(int column) => this[column]?.Split(' ') ?? [];

    /// <summary>Reads a list of members by id. Learners are in brackets.</summary>
    public GroupConfiguration Members(int column) => new(Words(column).Select(word =>
        new RaftMember(word.Trim('(', ')'), TestMember.Peer(word).EndPoint, word[0] == '(' ? RaftMemberRole.Learner : RaftMemberRole.Voter)));
}
