using System.CommandLine;
using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Benchmarks.Hot;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Runtime;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Writes;

/// <summary><c>overload</c>: the rate of writes with far more callers than three silos can serve, beside their peak rate.</summary>
internal sealed class OverloadCommand : Command
{
    private const int StateBytes = 1 << 10;
    private const int Seats = 2000;
    private const int PeakCallers = 512;

    /// <summary>The heap that .NET gets in a container of 512 MiB.</summary>
    private const ulong HeapBytes = 384 << 20;

    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each side.", DefaultValueFactory = _ => 5 };
    private readonly Option<double> _seconds = new("--seconds") { Description = "How long a round takes.", DefaultValueFactory = _ => 8 };
    private readonly Option<int> _callers = new("--callers") { Description = "Callers under overload.", DefaultValueFactory = _ => 30_000 };
    private readonly Option<bool> _impatient = new("--impatient") { Description = "Callers retry at once, not after a growing pause." };
    private readonly Option<bool> _oneProcess = new("--one-process") { Description = "All silos share this process and its heap." };
    private readonly Option<bool> _batched = new("--batched") { Description = "All callers book seats of one batched state." };

    public OverloadCommand() : base("overload", "Measures the rate of writes with far too many callers, beside the peak rate.")
    {
        foreach (var option in (Option[])[_work, _rounds, _seconds, _callers, _impatient, _oneProcess, _batched])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        AppContext.SetData("GCHeapHardLimit", HeapBytes);
        GC.RefreshMemoryLimit();
        var plan = BenchSilo.Plan(_work.Empty(arguments).FullName, 3);
        var limit = new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = $"{HeapBytes:X}" };
        var hosts = plan.Take(arguments.GetValue(_oneProcess) ? plan.Count : 1).Select(silo => silo.Build()).ToList();
        var others = plan.Skip(hosts.Count).Select(silo => SiloProcess.Start(silo, limit)).ToList();
        try
        {
            await Task.WhenAll(hosts.Select(host => host.StartAsync(cancellationToken)));
            var callers = arguments.GetValue(_callers);
            var group = hosts[0].Services.GetRequiredService<IReplicationGroup>();
            var concert = arguments.GetValue(_batched) ? await OpenConcertAsync(group) : null;
            var write = concert is null ? WritesOfManyStates(group, callers) : number => BookAsync(concert, number);
            var load = new Writers(hosts[0], write, TimeSpan.FromSeconds(arguments.GetValue(_seconds)), arguments.GetValue(_impatient));
            await load.RunAsync(PeakCallers);
            var rounds = new List<(Round Peak, Round Over)>();
            for (var round = 0; round < arguments.GetValue(_rounds); round++)
                rounds.Add((await load.RunAsync(PeakCallers), await load.RunAsync(callers)));
            var isRight = concert is null || await CheckBookingsAsync(concert, load);
            Report(rounds);
            return isRight ? 0 : 1;
        }
        finally
        {
            foreach (var other in others)
                await other.DisposeAsync();
        }
    }

    /// <summary>Any number of callers writes to the same set of states.</summary>
    private static Func<long, ValueTask<long>> WritesOfManyStates(IReplicationGroup group, int count)
    {
        var states = Enumerable.Range(0, count)
            .Select(i => group.GetState(new StateReference<byte[]>(GrainId.Create("overload", $"{i}"), "state")))
            .ToArray();
        var values = Enumerable.Range(0, 101).Select(_ => RandomNumberGenerator.GetBytes(StateBytes)).ToArray();
        return number => states[number % states.Length].WriteAsync(values[number % values.Length]);
    }

    private static async Task<IReplicatedState<BatchedConcert>> OpenConcertAsync(IReplicationGroup group)
    {
        var concert = group.GetState(new StateReference<BatchedConcert>(GrainId.Create("overload", "concert"), "state"));
        await concert.ApplyAsync(s => s.Open(Seats));
        return concert;
    }

    private static ValueTask<long> BookAsync(IReplicatedState<BatchedConcert> concert, long number)
    {
        var seat = Seat.NameOf((int)(number % Seats));
        var customer = Seat.DrawCustomer();
        return concert.ApplyAsync(s => s.Book(seat, customer));
    }

    /// <summary>Returns true if each call was stored once, or was refused as busy.</summary>
    private static async Task<bool> CheckBookingsAsync(IReplicatedState<BatchedConcert> concert, Writers load)
    {
        var stored = await concert.ReadAsync(s => s.Bookings);
        await Console.Out.WriteLineAsync($"{load.Acknowledged} bookings acknowledged, {load.Failed} failed, {stored} stored");
        return stored == load.Acknowledged && load.Failed == 0;
    }

    private static void Report(List<(Round Peak, Round Over)> rounds)
    {
        var table = new Table().Border(TableBorder.Simple);
        foreach (var column in (string[])["callers", "writes/s", "refusals/s", "other failures", "elections", "GC pauses", "heap MiB"])
            table.AddColumn(new TableColumn(column) { Alignment = Justify.Right, NoWrap = true });
        foreach (var one in rounds.SelectMany(round => new[] { round.Peak, round.Over }))
        {
            table.AddRow(
                $"{one.Callers}", $"{one.Writes:F0}", $"{one.Refusals:F0}", $"{one.Failures}", $"{one.Elections}", $"{one.Paused:P0}",
                $"{one.HeapBytes >> 20}");
        }

        WideTable.Write(table);
        Console.WriteLine(JsonSerializer.Serialize(new
        {
            partOfPeak = Math.Round(rounds.Select(round => round.Over.Writes / round.Peak.Writes).Median(), 2),
            otherFailures = rounds.Sum(round => round.Over.Failures),
            elections = rounds.Sum(round => round.Over.Elections),
        }));
    }

    /// <param name="Writes">Successful writes a second.</param>
    /// <param name="Refusals">Writes a second that were refused as busy.</param>
    /// <param name="Paused">The part of the time in which the garbage collector paused the callers' process.</param>
    private sealed record Round(int Callers, double Writes, double Refusals, long Failures, long Elections, double Paused, long HeapBytes);

    /// <summary>Callers on one silo. Each has one write outstanding.</summary>
    private sealed class Writers(IHost silo, Func<long, ValueTask<long>> write, TimeSpan length, bool isImpatient)
    {
        private const int FirstPauseMs = 100;
        private const int MaxPauseMs = 6400;

        private long _next;
        private long _writes;
        private long _refusals;
        private long _failures;

        /// <summary>The successful writes of all rounds.</summary>
        public long Acknowledged { get; private set; }

        /// <summary>The failures of all rounds, without the refusals as busy.</summary>
        public long Failed { get; private set; }

        private long Term => silo.Services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().Term;

        public async Task<Round> RunAsync(int callers)
        {
            (_writes, _refusals, _failures) = (0, 0, 0);
            var (term, paused, began) = (Term, GC.GetTotalPauseDuration(), Stopwatch.GetTimestamp());
            using var end = new CancellationTokenSource(length);
            var running = Task.WhenAll(Enumerable.Range(0, callers).Select(_ => Task.Run(() => WriteAsync(end.Token))));
            await Task.Delay(Timeout.Infinite, end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var elapsed = Stopwatch.GetElapsedTime(began);
            var round = new Round(
                callers, _writes / elapsed.TotalSeconds, _refusals / elapsed.TotalSeconds, 0, 0,
                (GC.GetTotalPauseDuration() - paused) / elapsed, GC.GetTotalMemory(forceFullCollection: false));
            await running;
            Acknowledged += _writes;
            Failed += _failures;
            return round with { Failures = _failures, Elections = Term - term };
        }

        private async Task WriteAsync(CancellationToken end)
        {
            var pauseMs = FirstPauseMs;
            while (!end.IsCancellationRequested)
            {
                try
                {
                    var next = Interlocked.Increment(ref _next);
                    await write(next);
                    Interlocked.Increment(ref _writes);
                    pauseMs = FirstPauseMs;
                    continue;
                }
                catch (ReplicationBusyException)
                {
                    Interlocked.Increment(ref _refusals);
                }
                catch (ReplicationException)
                {
                    Interlocked.Increment(ref _failures);
                }

                if (!isImpatient)
                    await Task.Delay(Random.Shared.Next(pauseMs / 2, pauseMs), end).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                pauseMs = Math.Min(2 * pauseMs, MaxPauseMs);
            }
        }
    }
}
