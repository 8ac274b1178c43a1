namespace Orleans.Replication.Raft.Tests.Apply;

internal static class Evaluators
{
    /// <summary>Ends the current entry, and returns its bytes.</summary>
    public static byte[] TakeEntry(this CommandEvaluator evaluator, LogEntryId? kept = null)
    {
        var entry = evaluator.Complete().ToArray();
        evaluator.End(kept);
        return entry;
    }
}
