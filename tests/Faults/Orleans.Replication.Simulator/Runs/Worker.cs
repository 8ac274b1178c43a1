using System.Reflection;
using System.Text.Json;
using HarmonyLib;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Wire;
using Orleans.Replication.Simulator.Applications;
using Orleans.Replication.TestProcesses;

namespace Orleans.Replication.Simulator;

/// <summary>A seed of a world or a scenario.</summary>
/// <param name="Name">The world or the scenario; null lets the seed choose a world.</param>
/// <param name="Log">Prints the whole history, with the product's log from this level on.</param>
internal sealed record Job(int Seed, string? Name = null, LogLevel? Log = null);

/// <summary>The result of a <see cref="Job"/>.</summary>
internal sealed record Outcome(
    Job Job, string World, double VirtualSeconds, long Steps, string Trace, SortedDictionary<string, long> Counts, Violation? Violation)
{
    /// <summary>The seed, the violated rule and a short history.</summary>
    public string Report() => string.Join(
        Environment.NewLine,
        [
            $"Seed {Job.Seed} of {World}",
            .. Violation!.History.Select(line => "  " + (line.Length > 240 ? line[..240] + "..." : line)),
            $"VIOLATED: {Violation.Rule}",
            Violation.Text,
            $"Repeat it: build/simulate.sh --seed {Job.Seed}{(Job.Name is null ? "" : $" --only {Job.Name}")} --log Information",
        ]);
}

/// <summary>The worlds and the scenarios of this program.</summary>
internal static class Catalog
{
    private static readonly MethodInfo[] Methods =
    [
        .. typeof(Catalog).Assembly.GetTypes().OrderBy(type => type.Name, StringComparer.Ordinal)
            .SelectMany(type => type.GetMethods(BindingFlags.Public | BindingFlags.Static | BindingFlags.DeclaredOnly)),
    ];

    private static readonly (WorldAttribute World, MethodInfo Method)[] Worlds =
        [.. Methods.SelectMany(method => method.GetCustomAttributes<WorldAttribute>().Select(world => (world, method)))];

    private static readonly Dictionary<string, Func<Simulation, Task>> Scenarios =
        Methods.Where(method => method.IsDefined(typeof(ScenarioAttribute))).SelectMany(ScenariosOf).ToDictionary();

    public static IEnumerable<string> WorldNames => Worlds.Select(one => one.World.Name);

    public static IEnumerable<string> ScenarioNames => Scenarios.Keys;

    public static (string Name, Func<Simulation, Task> Main) Find(Job job)
    {
        var shares = Worlds.SelectMany(one => Enumerable.Repeat(one.World.Name, one.World.Share)).ToList();
        var name = job.Name ?? shares[job.Seed % shares.Count];
        var world = Array.Find(Worlds, one => one.World.Name == name).Method;
        return (name, world?.CreateDelegate<Func<Simulation, Task>>() ?? Scenarios[name]);
    }

    /// <summary>True if a world or a scenario runs whole Orleans silos.</summary>
    public static bool HasOrleans(string name)
    {
        var method = Array.Find(Worlds, one => one.World.Name == name).Method
            ?? Methods.First(one => $"{name}.".StartsWith($"{NameOf(one)}.", StringComparison.Ordinal));
        return method.DeclaringType!.Namespace == typeof(ApplicationWorld).Namespace;
    }

    /// <summary>A method with an enum as its second parameter gives one scenario for each value.</summary>
    private static IEnumerable<(string Name, Func<Simulation, Task> Main)> ScenariosOf(MethodInfo method) =>
        method.GetParameters() is [_, { ParameterType: var cases }]
            ? Enum.GetValues(cases).Cast<object>().Select(
                value => ($"{NameOf(method)}.{value}", new Func<Simulation, Task>(sim => (Task)method.Invoke(null, [sim, value])!)))
            : [(NameOf(method), method.CreateDelegate<Func<Simulation, Task>>())];

    private static string NameOf(MethodInfo method) => $"{method.DeclaringType!.Name}.{method.Name}";
}

/// <summary>The process that simulates. It reads one job from each line of its input, and answers with one line.</summary>
internal static class Worker
{
    /// <param name="broken">The name of a <see cref="Break"/>; empty for none.</param>
    public static int Run(string folder, string broken)
    {
        HarmonyRuntime.Install();
        if (broken.Length > 0)
            Breaks.All.Single(one => one.Name == broken).Apply();
        DotNextHooks.Install();
        AwaitHooks.Install();
        Leaders.Install();
        VoteMoves.Install();
        PinnedStates.Install();
        RuntimeHooks.Install();
        var (hasOrleans, seedFolder) = (false, Path.Combine(folder, "seed"));
        while (Console.ReadLine() is { } line)
        {
            var job = JsonSerializer.Deserialize<Job>(line)!;
            var world = Catalog.Find(job);
            if (!hasOrleans && Catalog.HasOrleans(world.Name))
            {
                // The first silo of a process draws random numbers and starts timers that later ones do not.
                hasOrleans = true;
                OrleansHooks.Install();
                Run(new(0), ("warm-up", ApplicationWorld.WarmUpAsync), seedFolder);
            }

            Console.WriteLine(JsonSerializer.Serialize(Run(job, world, seedFolder)));
        }

        return 0;
    }

    private static Outcome Run(Job job, (string Name, Func<Simulation, Task> Main) found, string folder)
    {
        var (name, main) = found;
        Directory.CreateDirectory(folder);
        PinnedStates.Reset();
        VoteMoves.Current = null;

        // The numbers of channels decide the order in which a connection closes them.
        AccessTools.Field(typeof(PeerChannel), "_lastNumber").SetValue(null, DateTime.UnixEpoch.Ticks);
        var sim = new Simulation(job.Seed, folder)
        {
            LogLevel = job.Log ?? LogLevel.Information,
            Echo = job.Log is null ? null : Console.Error.WriteLine,
        };
        var isDelayed = main.Method.GetCustomAttribute<WorldAttribute>() is { Share: > 0 };
        if (isDelayed)
            sim.Delays.Draw();
        sim.Run(main);
        Directory.Delete(folder, recursive: true);
        var description = isDelayed ? $"{sim.Description}, {sim.Delays}".TrimStart(',', ' ') : sim.Description;
        var world = description.Length == 0 ? name : $"{name} ({description})";
        return new(job, world, sim.Now.TotalSeconds, sim.Scheduler.Steps, $"{sim.Scheduler.Trace:x16}", sim.Counts, sim.Violation);
    }
}
