using System.Reflection;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.Values;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>Holds the proof of a class against the comparison of its values, and counts the writes that are refused.</summary>
internal static class RoundTripReport
{
    private enum Result
    {
        Proven,
        Compared,
        Refused,

        /// <summary>Acknowledged and read with another value, or refused although it is proven.</summary>
        Wrong,
    }

    /// <returns>The classes that failed.</returns>
    public static HashSet<StateClass> Run(Assembly library, Trial[] trials)
    {
        var providers = Enum.GetValues<Settings>().ToDictionary(
            settings => settings,
            settings => ProviderValues.Of(Serializers.CreateServices(Build.Current, library, settings), "storage", "json"));
        var results = trials.ToLookup(trial => Try(library, trial.Class, providers[trial.Class.Settings]));
        var own = new Job(Build.Current, Build.Current);
        var needless = results[Result.Refused].Where(trial => trial.Class.Edit == Edit.None && trial.IsRight(own))
            .Where(trial => !trial.Class.Members.Any(IsRefusedOnPurpose)).ToList();
        var counts = Enum.GetValues<Result>().Select(result => $"{results[result].Count()} {result}");
        Console.WriteLine($"The check of a write: {string.Join(", ", counts)}. Of the refused values, {needless.Count} would behave rightly.");
        foreach (var trial in results[Result.Wrong].Concat(needless))
            Console.WriteLine($"Class {trial.Class.Number}: {(needless.Contains(trial) ? "refused" : "wrongly acknowledged")}.");
        return [.. results[Result.Wrong].Select(trial => trial.Class)];
    }

    /// <summary>A reset is a change of the value. The loss of a comparer is one too, although an empty collection does not show it yet.</summary>
    private static bool IsRefusedOnPurpose(Member member) =>
        member.Kind.Name == "callback resets" || member.Kind.Name.EndsWith("with comparer", StringComparison.Ordinal);

    private static Result Try(Assembly library, StateClass state, ProviderValues values)
    {
        var create = library.GetType($"C{state.Number}.Case")!.GetMethod("Create")!;
        var method = typeof(RoundTripReport).GetMethod(nameof(TryValue), BindingFlags.Static | BindingFlags.NonPublic)!;
        return (Result)method.MakeGenericMethod(create.ReturnType).Invoke(null, [create.Invoke(null, null), values])!;
    }

    private static Result TryValue<T>(T value, ProviderValues values)
    {
        var check = new RoundTripCheck(new JsonFormat(values.JsonSettings!));
        var isProven = check.IsProven(value, bytes: int.MaxValue);
        ReadOnlyMemory<byte> record;
        try
        {
            record = values.WriteAsync(value, "The state", header: default, state: default, CancellationToken.None).AsTask().Result;
        }
        catch (AggregateException)
        {
            return isProven ? Result.Wrong : Result.Refused;
        }

        if (check.Compare(value, values.ReadAsync<T>(record).AsTask().Result) is null)
            return isProven ? Result.Proven : Result.Compared;
        return Result.Wrong;
    }
}
