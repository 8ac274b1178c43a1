using Google.Protobuf.Collections;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Removes the texts from an answer that can name a grain, a stream or a row. Phases and counts stay.</summary>
internal static class MonitorView
{
    private const string Hidden = "The details can name a grain, so they need the role Reader.";

    /// <summary>The health checks that speak only of silos, groups and settings. The text of a new one is hidden.</summary>
    private static readonly string[] PlainChecks =
    [
        "reach", "disk", "writable", "lease", "identity", "shards", "zones", "standby", "catalog", "backups", "threads",
        "clocks", "settings", "folder", "set-aside",
    ];

    public static void Reduce(AdminResponse response)
    {
        foreach (var problem in response.Overview?.Problems.Where(one => !PlainChecks.Contains(one.Check)) ?? [])
            problem.Text = Hide(problem.Text);
        foreach (var group in response.Status?.Groups ?? [])
            (group.FailedTasks, group.Fault) = (Hide(group.FailedTasks), Hide(group.Fault));
        foreach (var index in response.Rules?.Indexes ?? [])
            index.Problem = Hide(index.Problem);
        foreach (var provider in response.Streams?.Providers ?? [])
            Hide(provider.Alarms);
        foreach (var move in response.Move?.Moves ?? [])
            Hide(move.Problems);
        foreach (var move in response.Stores?.Moves ?? [])
        {
            move.Summary = Hide(move.Summary);
            move.Examples.Clear();
            foreach (var rows in move.Unplaced)
                rows.Examples.Clear();
        }
    }

    private static string Hide(string text) => text.Length == 0 ? text : Hidden;

    private static void Hide(RepeatedField<string> texts)
    {
        if (texts.Count == 0)
            return;
        texts.Clear();
        texts.Add(Hidden);
    }
}
