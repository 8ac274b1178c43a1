using System.Text;
using Orleans.Replication.Cli;
using Orleans.Replication.Data;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>The texts of <c>state revert --member</c>. The simulator runs the command.</summary>
public sealed class MemberRevertTests
{
    [Theory]
    [InlineData("A", "{'A':1,'B':2}", "{'A': 9, 'B':1.50,'X':'\\u00e9'}", "{'A': 1, 'B':1.50,'X':'\\u00e9'}")]
    [InlineData("A", "{'A':1}", "{}", "{'A':1}")]
    [InlineData("A", "{'A':1}", "{'$id':'1','$type':'T'}", "{'$id':'1','$type':'T','A':1}")]
    [InlineData("A", "{}", "{'A':1}", "{}")]
    [InlineData("A", "{}", "{'A':1,'B':2}", "{'B':2}")]
    [InlineData("A", "{}", "{'$id':'1','A':[1],'B':2}", "{'$id':'1','B':2}")]
    [InlineData("A.B", "{'A':{'B':null,'C':1}}", "{'A':{'B':2,'C':3}}", "{'A':{'B':null,'C':3}}")]
    [InlineData("(value)", "[1]", "[2,3]", "[1]")]
    [InlineData("D.$id", "{'D':{'$id':'2','k':1,'$id':'x'}}", "{'D':{'$id':'2','k':1,'$id':'y'}}", "{'D':{'$id':'2','k':1,'$id':'x'}}")]
    [InlineData(
        "L",
        "{'$id':'1','L':[{'$id':'2'},{'$ref':'2'}]}",
        "{'$id':'1','O':{'$id':'2'},'L':[],'P':{'$ref':'2'}}",
        "{'$id':'1','O':{'$id':'2'},'L':[{'$id':'3'},{'$ref':'3'}],'P':{'$ref':'2'}}")]
    public void One_member_is_replaced_and_every_other_byte_stays(string path, string good, string present, string expected)
    {
        var names = MemberPathParser.Parse(path).Names;
        Assert.Null(Parse(good).FindObstacle(names) ?? Parse(present).FindObstacle(names));

        var merged = Parse(present).With(names, Parse(good));

        Assert.Equal(expected.Replace('\'', '"'), Encoding.UTF8.GetString(merged.Text.Span));
    }

    [Theory]
    [InlineData("A.S", "{'A':{'$id':'2','S':1},'B':{'$ref':'2'}}", "share")]
    [InlineData("B.S", "{'A':{'$id':'2','S':1},'B':{'$ref':'2'}}", "share")]
    [InlineData("A", "{'A':{'$id':'2','S':1},'B':{'$ref':'2'}}", "share")]
    [InlineData("B", "{'A':{'$id':'2','S':1},'B':[{'$ref':'2'}]}", "share")]
    [InlineData("A.S", "{'A':null}", "missing")]
    [InlineData("A.S", "{}", "missing")]
    [InlineData("A.S", "{'A':{'$type':'T','$values':[]}}", "list")]
    public void A_member_that_cannot_go_back_alone_has_an_obstacle(string path, string json, string expected) =>
        Assert.Contains(expected, Parse(json).FindObstacle(MemberPathParser.Parse(path).Names), StringComparison.Ordinal);

    [Theory]
    [InlineData("Address", "Street")]
    [InlineData("Prices", "tea bag", "Net")]
    [InlineData("42", "a.b[c]")]
    [InlineData("Zoë", "")]
    [InlineData("a\"b\\u0041", "line\nbreak")]
    public void A_path_is_read_as_the_history_prints_it(params string[] names) =>
        Assert.Equal(names, MemberPathParser.Parse(names.Aggregate("", ValueText.PathOf)).Names);

    [Theory]
    [InlineData("")]
    [InlineData("A.")]
    [InlineData(".A")]
    [InlineData("A..B")]
    [InlineData("A[\"b]")]
    [InlineData("A[b]c")]
    public void A_malformed_path_is_refused(string path) => Assert.Throws<ArgumentException>(() => MemberPathParser.Parse(path));

    [Theory]
    [InlineData("put back\tc/1\ts\tstorage/Default\tP[\"a b\"]: 1 -> 2")]
    [InlineData("put back\tc/1\ts\tstorage/Default\t\"P[\"\"a b\"\"]: 1 -> 2\"")]
    [InlineData("""{"grain":"c/1","name":"s","provider":"storage/Default","members":[{"path":"P[\"a b\"]"}]}""")]
    public void A_line_of_a_dry_run_is_read_as_an_editor_or_a_spreadsheet_saves_it(string text)
    {
        var line = GrainLine.Parse(1, text)!;

        Assert.Equal(["c/1", "s", "storage/Default"], [line.Id, .. line.Entry]);
        Assert.True(line.Shows("P[\"a b\"]"));
        Assert.False(line.Shows("P"));
    }

    [Theory]
    [InlineData("put back,c/1,s,storage/Default,A: 1 -> 2")]
    [InlineData("\"put back\";\"c/1\";\"s\";\"storage/Default\"")]
    [InlineData("put back  c/1  s  storage/Default  A: 1 -> 2")]
    public void A_line_of_a_dry_run_without_its_tabs_is_refused(string text) =>
        Assert.Contains("tabs", Assert.Throws<FormatException>(() => GrainLine.Parse(1, text)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("c/1\tc/2")]
    [InlineData("put back\tc/1\ts\tstorage/Default\tA: 1 -> 2put back\tc/2\ts\tstorage/Default\tA: 1 -> 2")]
    public void A_line_with_two_grains_is_refused(string text) => Assert.Throws<FormatException>(() => GrainLine.Parse(1, text));

    private static StoredJson Parse(string json) => new(Encoding.UTF8.GetBytes(json.Replace('\'', '"')));
}
