using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Orleans.Replication.JsonClasses.Classes;

namespace Orleans.Replication.JsonClasses.Runs;

/// <summary>Edits a record into what an older version of its class would have written.</summary>
internal static class OlderRecords
{
    private static readonly JsonSerializerOptions Unescaped = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    public static string Apply(Edit edit, string record)
    {
        if (edit == Edit.None)
            return record;
        var root = JsonNode.Parse(record)!;
        foreach (var state in FindStates(root).ToList())
            Apply(edit, state);
        return root.ToJsonString(Unescaped);
    }

    private static void Apply(Edit edit, JsonObject state)
    {
        var members = state.Where(member => IsMember(member.Key)).ToList();
        members.ForEach(member => state.Remove(member.Key));
        if (edit == Edit.RemovedMember)
            state.Add("Removed", JsonNode.Parse("""{"Count":0,"Items":[1,null]}"""));
        if (edit == Edit.FirstMemberAbsent)
            members.RemoveAll(member => member.Key.EndsWith('0'));
        if (edit == Edit.OtherOrder)
            members = [.. members.OrderByDescending(member => member.Key[^1])];
        foreach (var (name, value) in members)
            state.Add(edit == Edit.OtherCase ? name.ToLowerInvariant() : name, value);
    }

    private static IEnumerable<JsonObject> FindStates(JsonNode? node) => node switch
    {
        JsonObject state when state.Any(member => IsMember(member.Key)) => [state],
        JsonObject holder => holder.SelectMany(member => FindStates(member.Value)),
        JsonArray items => items.SelectMany(FindStates),
        _ => [],
    };

    /// <summary>The name of a generated member ends with its position.</summary>
    private static bool IsMember(string name) => char.IsLetter(name[0]) && char.IsDigit(name[^1]);
}
