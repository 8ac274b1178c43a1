namespace Orleans.Replication.Benchmarks.Shop;

// The command 'day' compiles this file too, and exchanges these records with the shop's processes as JSON.

/// <summary>The providers of the silos.</summary>
internal enum Side
{
    /// <summary>The silo of the README: all providers of this library, with the Raft directory for all grains.</summary>
    Raft,

    /// <summary>The same, with Orleans' directory.</summary>
    RaftDefault,

    /// <summary>Orleans' providers on one Redis, with Orleans' directory.</summary>
    Redis,

    /// <summary>The same, with the directory on Redis.</summary>
    RedisDirectory,

    /// <summary>Clustering and storage on PostgreSQL. The reminders are only in memory.</summary>
    Postgres,
}

internal sealed record SiloPorts(int Http, int Silo, int Gateway, int Raft);

/// <param name="Stored">The number of carts.</param>
/// <param name="Active">The number of carts that are in use.</param>
/// <param name="Reminders">The number of carts with a reminder.</param>
/// <param name="Rate">Calls a second over HTTP. A client adds a tenth.</param>
internal sealed record ShopSize(int Stored, int Active, int Reminders, int Rate)
{
    /// <summary>The number of grains that save only at their deactivation.</summary>
    public int Visitors => Math.Max(1, Active / 10);
}

/// <param name="Database">The connection string, for the sides that have a database.</param>
/// <param name="Token">The tokens and the secret of the silos begin with it.</param>
internal sealed record ShopPlan(Side Side, ShopSize Size, SiloPorts[] Ports, string Folder, string? Database, string Token)
{
    public bool IsRaft => Side is Side.Raft or Side.RaftDefault;

    public string FolderOf(int silo) => Path.Combine(Folder, $"silo{silo}");
}

/// <summary>The calls of some users since the previous report.</summary>
/// <param name="Slow">The calls that have succeeded after more than a second.</param>
/// <param name="Errors">The failed calls, by their error.</param>
/// <param name="HurtBySecond">The failed and the slow calls, by the second in which they began.</param>
internal sealed record CallReport(
    int Calls, int Failed, int Slow, double P50Ms, double P99Ms, double MaxMs, Dictionary<string, int> Errors, string HurtBySecond);

/// <param name="Silos">The calls that a silo has made for a web request.</param>
/// <param name="Client">The calls of an Orleans client that knows all gateways.</param>
internal sealed record CallersReport(CallReport Silos, CallReport Client);

/// <summary>What the grains have forgotten since the previous check.</summary>
/// <param name="LostWrites">The carts with less than an acknowledged write. It must always be 0.</param>
/// <param name="LostSaves">The visitors that have lost a save at their deactivation. A kill causes that.</param>
internal sealed record Losses(int LostWrites, int LostSaves);
