using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;
using Orleans.Replication.RowChecks;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>Checks that each member has the same value in <c>orleans-replication sql</c> as in a grain that reads the record.</summary>
internal static class RowReport
{
    /// <returns>The classes that failed.</returns>
    public static async Task<HashSet<StateClass>> RunAsync(Assembly library, Trial[] trials)
    {
        var silos = Enum.GetValues<Settings>()
            .ToDictionary(settings => settings, settings => Serializers.CreateServices(Build.Current, library, settings));
        var method = typeof(RowReport).GetMethod(nameof(FindFaultAsync), BindingFlags.Static | BindingFlags.NonPublic)!;
        HashSet<StateClass> failed = [];
        using var check = new RowCheck();
        foreach (var state in trials.Select(trial => trial.Class))
        {
            var create = library.GetType($"C{state.Number}.Case")!.GetMethod("Create")!;
            object?[] arguments = [create.Invoke(null, null), silos[state.Settings], check];
            if (await (Task<string?>)method.MakeGenericMethod(create.ReturnType).Invoke(null, arguments)! is not { } fault)
                continue;
            Console.WriteLine($"Class {state.Number} in SQL: {fault}");
            failed.Add(state);
        }

        Console.WriteLine(check.Summary);
        return failed;
    }

    private static async Task<string?> FindFaultAsync<T>(T value, IServiceProvider services, RowCheck check)
    {
        var values = ProviderValues.Of(services, "storage", "json");
        ReadOnlyMemory<byte> record;
        try
        {
            record = await values.WriteAsync(value, "The state", header: default, state: default, CancellationToken.None);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // A refused write leaves no state. RoundTripReport judges the refusal.
            return null;
        }

        var manifest = services.GetRequiredService<IOptions<TypeManifestOptions>>().Value;
        return await check.FindFaultAsync((await values.ReadAsync<T>(record))!, typeof(T), manifest, values.JsonSettings);
    }
}
