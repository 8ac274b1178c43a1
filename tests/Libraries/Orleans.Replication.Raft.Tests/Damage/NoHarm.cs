namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>Explains why undetected damage is harmless. The test fails if there is no explanation.</summary>
internal static class NoHarm
{
    public static string? Because(DamageCase row) => (row.Pattern, row.Kind) switch
    {
        ("snapshots", DamageKind.Missing) => "the state and the log are intact, and the next snapshot is taken as usual",
        ("snapshots/*/*.sst", DamageKind.FlippedBit or DamageKind.ZeroedPage) => "a snapshot's files are verified before they are sent or installed, and a damaged snapshot is replaced then",
        ("state", DamageKind.Missing) => "the state is restored from the snapshot and the log after it, which are intact",
        ("state/*/MANIFEST-*", DamageKind.TornTail) => "the state is an older one with an older position, and the log is applied from there",
        ("log/*", _) when row.What.Contains("empty", StringComparison.Ordinal) => "it only contains the length of the file before it, which is intact, and is written again",
        ("", DamageKind.Missing) => "as after the loss of a disk: the member does not take part until its peers have restored the data",
        _ => null,
    };
}
