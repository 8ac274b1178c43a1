using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Raft.Diagnostics;

/// <summary>Members never start at the same moment. So a wait for others is a warning only when it lasts.</summary>
internal static class WaitLevel
{
    private static readonly TimeSpan Usual = TimeSpan.FromMinutes(1);

    public static LogLevel After(TimeSpan waited) => waited < Usual ? LogLevel.Information : LogLevel.Warning;
}
