using Orleans.Replication.JsonClasses.Runs;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>
/// A file with the results of the earlier releases. It starts with the fingerprint of the classes. Each pair then has
/// lines with one sign for a class: + if it is right, and - if not.
/// </summary>
internal static class StoredResults
{
    private const int ClassesInLine = 100;

    private static readonly Job[] Pairs = Array.FindAll(Job.Reads, pair => pair.IsEarlier);

    public static void Write(string file, string fingerprint, Trial[] trials)
    {
        var lines =
            from pair in Pairs
            from signs in trials.Select(trial => trial.IsRight(pair) ? '+' : '-').Chunk(ClassesInLine)
            select $"{pair} {new string(signs)}\n";
        File.WriteAllText(file, $"{fingerprint}\n{string.Concat(lines)}");
    }

    /// <returns>The right pairs of each class.</returns>
    public static Job[][] Read(string file, string fingerprint, int classes)
    {
        var lines = File.ReadAllLines(file);
        if (lines.FirstOrDefault() != fingerprint)
            throw new InvalidOperationException($"{file} has the results of other classes. Add --rewrite.");
        var parts = lines.Skip(1).Select(line => line.Split(' ')).ToLookup(words => words[0], words => words[1]);
        var signs = Pairs.ToDictionary(pair => pair, pair => string.Concat(parts[$"{pair}"]));
        if (signs.Values.Any(row => row.Length != classes))
            throw new InvalidOperationException($"{file} is incomplete. Add --rewrite.");
        return [.. Enumerable.Range(0, classes).Select(index => Array.FindAll(Pairs, pair => signs[pair][index] == '+'))];
    }
}
