namespace Orleans.Replication.Model;

/// <summary>Lists the names of groups in a message. A cluster can have hundreds.</summary>
internal static class NameList
{
    private const int MaxNames = 20;

    public static string Of(IEnumerable<string> names)
    {
        var all = names.ToList();
        var first = string.Join(", ", all.Take(MaxNames).Select(name => $"'{name}'"));
        return all.Count > MaxNames ? $"{first} and {all.Count - MaxNames} more" : first;
    }
}
