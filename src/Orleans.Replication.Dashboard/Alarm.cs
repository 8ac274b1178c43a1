namespace Orleans.Replication.Dashboard;

/// <summary>A problem, the silos that it concerns, what to do, and the place in the manual that explains it.</summary>
internal sealed record Alarm(bool IsFailure, string Title, string Text, IReadOnlyList<string> Silos, string Advice, string Manual)
{
    /// <summary>Creates the alarm for a health check, or for a finding of the dashboard itself.</summary>
    public static Alarm Of(string kind, bool isFailure, string text, IEnumerable<string> silos)
    {
        var (title, advice, manual) = Explain(kind, isFailure);
        return new(isFailure, title, text, [.. silos], advice, $"docs/{manual}");
    }

    private static (string Title, string Advice, string Manual) Explain(string kind, bool isFailure) => kind switch
    {
        "silent" => ("A silo does not answer",
            "Start the silo, or check its machine and network. It catches up by itself. Do not stop another silo meanwhile.",
            "alarms.md#a-silo-vanished"),
        "leader" => ("A group has no leader",
            "Start the missing silos with their data folders. Writes continue when a majority runs. Never empty a folder to help.",
            "alarms.md#a-group-commits-nothing"),
        "shards" => (isFailure ? "Shards have no leader" : "Shards lack replicas",
            "Start the silos with their replicas. 'orleans-replication shards' shows each reason.",
            "alarms.md#shards-are-not-available"),
        "serving" => ("A silo does not serve", "Wait for its start or its stop. A starting silo needs a majority of the voters.",
            "alarms.md#a-silo-is-live-but-not-ready"),
        "ready" when !isFailure => ("A disk is nearly full", "Delete data, or enlarge the volume. Do not restart the silo.",
            "alarms.md#the-disk-is-nearly-full"),
        "ready" => ("A silo is not ready", "Check that a majority of the silos runs, and that they reach each other.",
            "alarms.md#a-silo-is-live-but-not-ready"),
        "live" => ("A replica is out of service", "Read the silo's log, correct the cause, and restart the silo.", "alarms.md#disks-and-data"),
        "disk" => ("A disk hangs", "Check the volume and the kernel's log. Stop the silo, so that its grains move.", "alarms.md#the-disk-hangs"),
        "progress" => ("Writes are not committed", "If all silos report it, restore the majority. Otherwise, check this silo's network and disk.",
            "alarms.md#a-group-commits-nothing"),
        "equal" => ("The data of the silos differs", "Keep all data folders, and decide which one is right. A restart does not help.",
            "alarms.md#the-data-of-the-silos-differs"),
        "threads" => ("The thread pool is starved", "Remove blocking calls, raise ThreadPoolMinThreads, or add processor time.",
            "alarms.md#the-thread-pool-is-starved"),
        "catalog" => ("Settings and catalog differ", "Run 'orleans-replication catalog', and correct the settings or the catalog.",
            "alarms.md#a-silo-contradicts-the-catalog"),
        "stores" => ("A move from or to another store is not complete", "Keep its settings. 'orleans-replication stores' shows the progress.",
            "other-stores.md"),
        "streams" => ("Events are not delivered", "Follow the message. Publishing fails when a queue is full of undelivered events.",
            "alarms.md#events-are-not-delivered"),
        "clocks" => ("A clock is wrong", "Check the time service of the machine.", "alarms.md#wrong-clocks"),
        "settings" => ("Settings need attention", "Correct the named settings, and restart the silos one at a time.",
            "alarms.md#settings-and-clocks"),
        "identity" => ("Data of another cluster or history", "Delete nothing. Follow the message, after you know which data is right.",
            "alarms.md#a-folder-that-the-cluster-does-not-use"),
        "tasks" => ("A background task has failed", "Read the exception in the silo's log. The alarm ends when the task has run for a minute.",
            "alarms.md#a-background-task-has-failed"),
        "backups" => ("Backups have a problem", "Check that the silos can write to the target, and that it has space.", "scheduled-backups.md"),
        "relay" => ("Silos use a relay", "Open the port for peers between these silos. A relay makes writes slower.",
            "clustering.md#silos-behind-a-nat"),
        _ => ($"The health check '{kind}' reports a problem", "Search the manual for a few words of the message.", "alarms.md"),
    };
}
