using System.Globalization;

namespace Orleans.Replication.Nemesis;

/// <summary>How long and how hard the faults go on. The defaults are a short version for every build; the environment asks for more.</summary>
internal static class NemesisSettings
{
    /// <summary>How often each fault is repeated: <c>NEMESIS_KILLS</c>, 1 when it is not set.</summary>
    public static int Kills { get; } = Read("NEMESIS_KILLS", 1);

    /// <summary>How long random faults go on: <c>NEMESIS_MINUTES</c>, 25 seconds when it is not set.</summary>
    public static TimeSpan Duration { get; } = Read("NEMESIS_MINUTES", 0) is > 0 and var minutes ? TimeSpan.FromMinutes(minutes) : TimeSpan.FromSeconds(25);

    /// <summary>True if the environment asks for more than the short version. Then all variants of a drill run, at full load.</summary>
    public static bool IsLong { get; } = Kills > 1 || Read("NEMESIS_MINUTES", 0) > 0;

    /// <summary>The activation lease of its drill: <c>NEMESIS_LEASE</c> seconds; else the default in a long run, and 3 s in a short one.</summary>
    public static TimeSpan Lease { get; } = TimeSpan.FromSeconds(Read("NEMESIS_LEASE", IsLong ? 10 : 3));

    /// <summary>The number of outages of a home behind a NAT: <c>NEMESIS_OUTAGES</c>, 20 when it is not set.</summary>
    public static int Outages { get; } = Read("NEMESIS_OUTAGES", 20);

    /// <summary>How often the drill of paused leaders pauses one: <c>NEMESIS_PAUSES</c>, 12 when it is not set.</summary>
    public static int Pauses { get; } = Read("NEMESIS_PAUSES", 12);

    /// <summary>The commit whose silos that drill runs: <c>NEMESIS_PAUSED_COMMIT</c>; null for this build.</summary>
    public static string? PausedCommit { get; } =
        Environment.GetEnvironmentVariable("NEMESIS_PAUSED_COMMIT") is { Length: > 0 } commit ? commit : null;

    /// <summary>Where the random choices begin: <c>NEMESIS_SEED</c>, drawn anew for each run when it is not set, and printed when a test fails.</summary>
    public static int Seed { get; } = Read("NEMESIS_SEED", Random.Shared.Next(1, 1_000_000));

    /// <summary>The commit whose silos run beside those of this build: <c>NEMESIS_EARLIER</c>; null for the last release.</summary>
    public static string? EarlierCommit { get; } = Environment.GetEnvironmentVariable("NEMESIS_EARLIER") is { Length: > 0 } commit ? commit : null;

    /// <summary>The program that runs the silos of the drill of restarts, such as Wine: <c>NEMESIS_LAUNCHER</c>; empty for none.</summary>
    public static string[] Launcher { get; } =
        Environment.GetEnvironmentVariable("NEMESIS_LAUNCHER") is { Length: > 0 } program ? [program] : [];

    /// <summary>How many clients write at once.</summary>
    public const int Writers = 64;

    private static int Read(string variable, int otherwise) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text ? int.Parse(text, CultureInfo.InvariantCulture) : otherwise;
}
