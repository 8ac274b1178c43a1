using System.Text.Json;
using System.Text.Json.Nodes;
using Orleans.Replication.Cli;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>The lines in which <c>state history</c> shows a change. For short, the JSON here has single quotes.</summary>
public sealed class ValueDifferencesTests
{
    [Theory]
    [InlineData("{'A':1,'B':{'C':'x','D':2}}", "{'B':{'D':2,'C':'y'},'A':1}", "B.C: 'x' -> 'y'")]
    [InlineData("{'A':1,'Gone':[1]}", "{'A':null,'New':{'B':true}}", "A: 1 -> null|New: added {'B':true}|Gone: removed [1]")]
    [InlineData("{'Rooms':{'a.b':1,'7':1,'':1}}", "{'Rooms':{'a.b':2,'7':2,'':1}}", "Rooms['a.b']: 1 -> 2|Rooms['7']: 1 -> 2")]
    [InlineData("1", "'1'", "(value): 1 -> '1'")]
    [InlineData("{'A':[]}", "{'A':{}}", "A: [] -> {}")]
    [InlineData("{'A':1}", "{'base64':'AAE='}", "(value): {'A':1} -> {'base64':'AAE='}")]
    [InlineData("{'base64':'AAE='}", "{'base64':'AAI='}", "base64: 'AAE=' -> 'AAI='")]
    [InlineData("[{'N':1},{'N':2}]", "[{'N':1},{'N':3},{'N':4}]", "[1].N: 2 -> 3|[2]: added {'N':4}")]
    [InlineData("[1,2,3,4]", "[2,3,4,5]", "[0]: removed 1|[3]: added 5")]
    [InlineData("[0,0,1,0,0,1,0]", "[0,1,1,0,0,0,0]", "[1]: 0 -> 1|[5]: 1 -> 0")]
    [InlineData("[1,2,3]", "[]", "[0..2]: removed 3 items [1,2,3]")]
    [InlineData("{'A':'\\u0041','B':1}", "{'B':1,'A':'A'}", "")]
    public void Each_difference_has_its_path_and_its_values(string before, string after, string expected) =>
        Assert.Equal(expected, Describe(before, after));

    [Theory]
    [InlineData("{'$id':'1','$type':'T','A':1}", "{'$id':'2','$type':'T','A':1}", "")]
    [InlineData("{'L':{'$type':'List','$values':[1]}}", "{'L':{'$type':'List','$values':[1,2]}}", "L[1]: added 2")]
    [InlineData("{'A':null}", "{'A':{'$id':'2','$type':'T','B':{'$type':'Byte[]','$value':'AA=='}}}", "A: null -> {'B':'AA=='}")]
    [InlineData("[{'$type':'Dog'},{'$type':'Dog'}]", "[{'$type':'Cat'},{'$type':'Cat'}]", "[0].$type: 'Dog' -> 'Cat'")]
    [InlineData("{'$id':'1','$type':'D','$id':'x'}", "{'$id':'1','$type':'D','$id':'y'}", "['$id']: 'x' -> 'y'")]
    [InlineData("{'A':{'$id':'2','N':1},'B':{'$ref':'2'}}", "{'A':{'$id':'3','N':2},'B':{'$ref':'3'}}", "A.N: 1 -> 2")]
    [InlineData("{'A':{'$id':'2','N':1},'B':{'$ref':'2'}}", "{'A':null,'B':{'$id':'2','N':1}}", "A: {'N':1} -> null")]
    [InlineData(
        "{'L':[{'$id':'2','N':1},{'$id':'3','N':2}],'Best':{'$ref':'2'}}",
        "{'L':[{'$id':'2','N':1},{'$id':'3','N':2}],'Best':{'$ref':'3'}}",
        "Best.N: 1 -> 2")]
    [InlineData("{'$id':'1','Up':null}", "{'$id':'1','Up':{'$ref':'1'}}", "Up: null -> (the object 1 level(s) up)")]
    public void The_metadata_of_the_serializer_is_no_difference_unless_a_type_changes(string before, string after, string expected) =>
        Assert.Equal(expected, Describe(before, after));

    [Fact]
    public void An_insert_before_ten_thousand_objects_is_one_line_although_all_their_ids_change()
    {
        Assert.Equal("Items[0]: added {'N':-1}", Describe(ListOf(0, 10_000), ListOf(-1, 10_001)));

        static string ListOf(int first, int count)
        {
            var items = Enumerable.Range(first, count).Select((number, id) => $"{{'$id':'{id}','$type':'Item','N':{number}}}");
            return $"{{'Items':{{'$type':'List','$values':[{string.Join(',', items)}]}}}}";
        }
    }

    [Fact]
    public void A_rewritten_dictionary_does_not_hide_the_member_after_it()
    {
        var differences = new ValueDifferences(State(1), State(2));

        Assert.Equal(10_001, differences.Count);
        Assert.Equal(ValueDifferences.MaxLines, differences.Lines.Count);
        Assert.Equal(["Seen.k0: 1 -> 2", "Balance: 1 -> 2"], [differences.Lines[0], differences.Lines[^1]]);

        static JsonNode? State(int value) => JsonSerializer.SerializeToNode(
            new { Seen = Enumerable.Range(0, 10_000).ToDictionary(key => $"k{key}", _ => value), Balance = value });
    }

    [Fact]
    public void Long_texts_are_cut_around_their_first_difference_and_between_characters()
    {
        var same = string.Concat(Enumerable.Repeat("😀", 50_000));

        var line = Describe($"'{same}.a{same}'", $"'{same}.b{same}'");

        Assert.Matches(@"^\(value\): \.\.\.'(😀)+\.a(😀)+'\.\.\. -> \.\.\.'(😀)+\.b(😀)+'\.\.\.$", line);
        Assert.InRange(line.Length, 1, 160);
    }

    [Fact]
    public void Control_characters_in_names_and_values_are_escaped()
    {
        const string Text = @"\u001b[2J\n\t\u009b\u202e\\Zoë";
        const string Shown = @"\u001b[2J\u000a\u0009\u009b\u202e\\Zoë";

        Assert.Equal(
            $"['{Shown}']: '' -> '{Shown}'|B: added {{'{Shown}':'{Shown}'}}",
            Describe($"{{'{Text}':''}}", $"{{'{Text}':'{Text}','B':{{'{Text}':'{Text}'}}}}"));
    }

    [Fact]
    public void The_deepest_value_has_a_short_line()
    {
        Assert.Matches(@"^Next\.[Next.]{80,110}: 1 -> 2$", Describe(Nested(1), Nested(2)));
        Assert.InRange(Describe("null", Nested(1)).Length, 1, 120);

        static string Nested(int value) => $"{string.Concat(Enumerable.Repeat("{'Next':", 1020))}{value}{new string('}', 1020)}";
    }

    /// <summary>As a tree, this value would have 2 to the power of 5,000 nodes.</summary>
    [Fact]
    public void A_long_chain_of_shared_objects_is_compared_once()
    {
        Assert.Equal("[0].N: 1 -> 2", Describe(Chain(1), Chain(2)));

        static string Chain(int value) => $"[{{'$id':'0','N':{value}}}" + string.Concat(
            Enumerable.Range(0, 5000).Select(id => $",{{'$id':'{id + 1}','A':{{'$ref':'{id}'}},'B':{{'$ref':'{id}'}}}}")) + "]";
    }

    [Fact]
    public void The_edits_turn_any_list_into_any_other()
    {
        var random = new Random(1);
        for (var round = 0; round < 5000; round++)
        {
            var before = random.GetItems<ulong>([1, 2, 3, 4, 5], random.Next(10));
            var after = random.GetItems<ulong>([1, 2, 3, 4, 6], random.Next(10));

            var edited = before.ToList();
            foreach (var edit in ListAlignment.Find(before, after))
            {
                Assert.Equal(before.Skip(edit.BeforeStart), edited.Skip(edit.AfterStart));
                edited.RemoveRange(edit.AfterStart, edit.BeforeCount);
                edited.InsertRange(edit.AfterStart, after.AsSpan(edit.AfterStart, edit.AfterCount));
            }

            Assert.Equal(after, edited);
        }
    }

    private static string Describe(string before, string after) =>
        string.Join('|', new ValueDifferences(Parse(before), Parse(after)).Lines).Replace('"', '\'');

    private static JsonNode? Parse(string json) => JsonNode.Parse(json.Replace('\'', '"'), documentOptions: new() { MaxDepth = 1024 });
}
