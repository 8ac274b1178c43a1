using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Silo;
using Orleans.Replication.Nemesis.Silo.Activations;
using Orleans.Replication.Tests.Samples;

namespace Orleans.Replication.Nemesis.Activations;

/// <summary>
/// The silo of a grain of the Raft directory is cut off or paused, until another silo has served the grain. All silos call the
/// grains all the time (SAFETY 16).
/// </summary>
public sealed class OneActivationTests(ITestOutputHelper output)
{
    private readonly ConcurrentQueue<UniqueAnswer> _answers = [];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task No_old_activation_answers_a_call_that_began_after_the_first_answer_of_the_new_one()
    {
        var lease = NemesisSettings.Lease;
        using var network = new NetworkNamespaces(3);

        // Slow writes lengthen the lease, and with it the fault. Orleans must not end the silo with the old activation meanwhile.
        await using var silos = await WorkingSilos.PrepareAsync(
            "activations", lease, Keep, Cancelled, network, WorkingSilo.PatientProbes);
        foreach (var silo in silos.All)
            await silo.StartAsync();
        await WaitUntilAllAreServedAsync(silos);

        var faults = new List<(string Kind, bool OfLeader, double Seconds)>();
        for (var i = 0; i < 2 * NemesisSettings.Kills; i++)
        {
            var old = _answers.Where(answer => answer.Grain == i % UniqueCalls.Grains).MaxBy(answer => answer.Token)!;
            var victim = silos.All.Index().Single(silo => silo.Item.Name == old.Host);
            var (isCut, leads) = (i % 2 == 0, _answers.Last(answer => answer.Caller == old.Host).CallerLeads);
            var began = Stopwatch.GetTimestamp();
            if (isCut)
                network.SetLink(victim.Index, sends: false, receives: false);
            else
                victim.Item.Pause();

            // Meanwhile, a silo that is cut off makes some more calls to its old activation.
            await WaitAsync(silos, "10 answers of a new activation", () => NewerThan(old).Count() >= 10);
            var seconds = Stopwatch.GetElapsedTime(began, NewerThan(old).Min(answer => answer.Ended)).TotalSeconds;
            faults.Add((isCut ? "cut" : "pause", leads, Math.Round(seconds, 1)));
            network.SetLink(victim.Index, sends: true, receives: true);
            victim.Item.Resume();
            await WaitUntilAllAreServedAsync(silos);
        }

        var violations = FindViolations();
        var json = JsonSerializer.Serialize(new
        {
            drill = "one activation",
            leaseSeconds = lease.TotalSeconds,
            faults = faults.Count,
            ofLeader = faults.Count(fault => fault.OfLeader),
            answers = _answers.Count,
            violations = violations.Count,
            servedAgainSeconds = faults.GroupBy(fault => fault.Kind)
                .ToDictionary(kind => kind.Key, kind => kind.Select(fault => fault.Seconds).Order()),
        });
        await Console.Out.WriteLineAsync(json);
        output.WriteLine(json);
        Assert.Empty(violations);
        Assert.All(silos.All, silo => Assert.True(silo.IsRunning, $"{silo} has ended: {silo.LogTail()}"));
    }

    private static async Task WaitAsync(WorkingSilos silos, string what, Func<bool> condition)
    {
        // The condition reads all answers, so it is not checked at each turn of the wait.
        var checkedAt = 0L;
        await silos.WaitForAsync(() => IsDue() && condition() ? silos : null, what, Cancelled);

        bool IsDue() => Stopwatch.GetElapsedTime(checkedAt).TotalSeconds > 0.2 && (checkedAt = Stopwatch.GetTimestamp()) > 0;
    }

    private IEnumerable<UniqueAnswer> NewerThan(UniqueAnswer old) =>
        _answers.Where(answer => answer.Grain == old.Grain && answer.Token > old.Token);

    /// <summary>Waits until each silo has got five answers of each grain, to calls that began after now.</summary>
    private Task WaitUntilAllAreServedAsync(WorkingSilos silos)
    {
        var now = Stopwatch.GetTimestamp();
        return WaitAsync(silos, "answers of all grains on all silos", () =>
            _answers.Where(answer => answer.Began > now).CountBy(answer => (answer.Caller, answer.Grain)).Count(calls => calls.Value >= 5)
            == silos.All.Count * UniqueCalls.Grains);
    }

    private List<UniqueAnswer> FindViolations()
    {
        var firsts = _answers.GroupBy(answer => (answer.Grain, answer.Token))
            .Select(activation => activation.MinBy(answer => answer.Ended)!).ToList();
        return [.. _answers.Where(answer =>
            firsts.Exists(first => first.Grain == answer.Grain && first.Token > answer.Token && first.Ended < answer.Began))];
    }

    private void Keep(string line)
    {
        if (Report.Read<UniqueAnswer>(line) is { } answer)
            _answers.Enqueue(answer);
    }
}
