using System.Runtime.InteropServices;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>The measurements as a table for people, and as one JSON object on one line for scripts.</summary>
internal static class StorageReport
{
    private static readonly (string Name, Func<StorageMeasurement, double?> Of, string Format)[] Figures =
    [
        ("ops/s", m => m.Median(round => round.OpsPerSecond), "F0"),
        ("p50 ms", m => m.Median(round => round.P50Ms), "F2"),
        ("p99 ms", m => m.Median(round => round.P99Ms), "F2"),
        ("server CPU µs/op", m => m.Median(round => round.ServerCpuMicrosecondsPerOp), "F0"),
        ("busiest µs/op", m => m.Median(round => round.BusiestServerCpuMicrosecondsPerOp), "F0"),
        ("client CPU µs/op", m => m.Median(round => round.ClientCpuMicrosecondsPerOp), "F0"),
        ("pool items/op", m => m.Median(round => round.PoolItemsPerOp), "F1"),
        ("KiB/op", m => m.Median(round => round.AllocatedKiBPerOp), "F1"),
        ("sync writes/op", m => m.SynchronousWritesPerOp, "F2"),
    ];

    public static void WriteTable(IAnsiConsole console, IReadOnlyList<StorageMeasurement> measurements)
    {
        var table = new Table().Border(TableBorder.Simple).AddColumns("operation", "callers", "system");
        foreach (var name in Figures.Select(figure => figure.Name).Append("first/this"))
            table.AddColumn(new TableColumn(name) { Alignment = Justify.Right });
        foreach (var (first, m) in WithFirst(measurements))
        {
            table.AddRow(
            [
                m.Operation, $"{m.Callers}", Markup.Escape(m.System),
                .. Figures.Select(figure => figure.Of(m)?.ToString(figure.Format) ?? "-"),
                m == first ? "" : $"{first.RateOver(m):F2}",
            ]);
        }

        // Into a file or a pipe a console is 80 columns wide, and would fold the figures.
        if (!console.Profile.Out.IsTerminal)
            console.Profile.Width = 200;
        console.Write(table);
    }

    /// <summary>Writes the delays that each measurement really got.</summary>
    public static void WriteDelays(IAnsiConsole console, Delays delays, IReadOnlyList<StorageMeasurement> measurements)
    {
        if (delays.WantedMs.Count == 0)
            return;
        var table = new Table().Border(TableBorder.Simple).AddColumns("operation", "callers", "system");
        foreach (var (kind, ms) in delays.WantedMs)
            table.AddColumns($"{kind} ms (set: {ms})", kind == DelayKind.RoundTrip ? "messages/op" : $"{kind}/op");
        foreach (var m in measurements)
        {
            var figures = delays.WantedMs.Keys.SelectMany(kind => (double?[])[m.Total(kind).MeanMs, m.DelaysPerOp(kind)]);
            table.AddRow([m.Operation, $"{m.Callers}", Markup.Escape(m.System), .. figures.Select(value => value?.ToString("F2") ?? "-")]);
        }

        console.Write(table);
    }

    public static string Json(StoragePlan plan, double fsyncMs, IReadOnlyList<StorageMeasurement> measurements) => JsonSerializer.Serialize(
        new
        {
            machine = new { cores = Environment.ProcessorCount, os = RuntimeInformation.OSDescription, dotnet = Environment.Version.ToString(), fsyncMs },
            plan = new { plan.Rounds, roundSeconds = plan.RoundTime.TotalSeconds, delaysMs = plan.Delays.WantedMs },
            measurements = WithFirst(measurements).Select(pair => new
            {
                pair.Measurement.Operation,
                pair.Measurement.Callers,
                pair.Measurement.System,
                opsPerSecond = pair.Measurement.Median(round => round.OpsPerSecond),
                firstOverThis = pair.First.RateOver(pair.Measurement),
                p50Ms = pair.Measurement.Median(round => round.P50Ms),
                p99Ms = pair.Measurement.Median(round => round.P99Ms),
                serverCpuMicrosecondsPerOp = pair.Measurement.Median(round => round.ServerCpuMicrosecondsPerOp),
                busiestServerCpuMicrosecondsPerOp = pair.Measurement.Median(round => round.BusiestServerCpuMicrosecondsPerOp),
                clientCpuMicrosecondsPerOp = pair.Measurement.Median(round => round.ClientCpuMicrosecondsPerOp),
                poolItemsPerOp = pair.Measurement.Median(round => round.PoolItemsPerOp),
                allocatedKiBPerOp = pair.Measurement.Median(round => round.AllocatedKiBPerOp),
                pair.Measurement.SynchronousWritesPerOp,
                delays = plan.Delays.WantedMs.Keys.ToDictionary(
                    kind => kind, kind => new { pair.Measurement.Total(kind).MeanMs, perOp = pair.Measurement.DelaysPerOp(kind) }),
                errors = pair.Measurement.Rounds.Sum(round => round.Errors),
                rounds = pair.Measurement.Rounds.Select(round => round.OpsPerSecond),
            }),
        },
        JsonSerializerOptions.Web);

    /// <summary>Each measurement with the one of the first system, which it is compared with.</summary>
    private static IEnumerable<(StorageMeasurement First, StorageMeasurement Measurement)> WithFirst(IReadOnlyList<StorageMeasurement> measurements) =>
        measurements.GroupBy(m => (m.Operation, m.Callers)).SelectMany(group => group.Select(m => (group.First(), m)));
}
