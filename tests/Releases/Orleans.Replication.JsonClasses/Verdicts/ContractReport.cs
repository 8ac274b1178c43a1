using System.Reflection;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>Checks the state contracts of all classes, and prints the faults.</summary>
internal static class ContractReport
{
    /// <summary>It runs in the main process. Its reads may damage statics, which only the workers' results depend on.</summary>
    /// <returns>The classes that failed.</returns>
    public static HashSet<StateClass> Run(Assembly library, Trial[] trials)
    {
        var probes = Enum.GetValues<Settings>().ToDictionary(
            settings => settings,
            settings => new ContractProbe(library, Serializers.CreateServices(Build.Current, library, settings)));
        HashSet<StateClass> failed = [];
        foreach (var trial in trials)
        {
            foreach (var fault in probes[trial.Class.Settings].FindFaults(trial.Class, trial.WrittenBy(Build.Current).Record))
            {
                Console.WriteLine($"The contract of class {trial.Class.Number} is wrong. {fault}");
                failed.Add(trial.Class);
            }
        }

        Console.WriteLine($"Contracts: the reader confirms {probes.Values.Sum(probe => probe.ReadMembers)} members as read, "
            + $"and {probes.Values.Sum(probe => probe.ComputedMembers)} as computed.");
        Console.WriteLine($"{probes.Values.Sum(probe => probe.LosingEdits)} double edits lose a value, and must be breaks.");
        return failed;
    }
}
