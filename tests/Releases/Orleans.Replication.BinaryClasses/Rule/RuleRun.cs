using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.BinaryClasses.Classes;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.TextJson;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.BinaryClasses.Rule;

/// <summary>Holds each serializer to the rule of docs/reference/values.md: a value comes back, or its write is refused.</summary>
/// <param name="former">
/// Models 0.9.0, which is sound for these classes if no check runs. It stored binary values and System.Text.Json with Orleans'
/// serializers. For Newtonsoft.Json, it had the forms of cluster version 9, which differ only for a [NonSerialized] member.
/// </param>
internal sealed class RuleRun(string name, ProviderValues current, ProviderValues former, RoundTripCheck proof)
{
    private const int MaxExamples = 40;

    /// <summary>Each outcome from <see cref="Lost"/> on is a failure.</summary>
    /// <remarks><see cref="RefusedForField"/>: a stored field loses its value, and only a method shows that.</remarks>
    private enum Outcome { Right, ChangedOnPurpose, Refused, RefusedForField, Lost, RefusedButWasRight, ProvenButChanged, OriginalChanged }

    /// <returns>The number of classes that failed.</returns>
    public static async Task<int> RunAsync(RuleClass[] classes, bool showsAll)
    {
        var assembly = ClassLibrary.Compile("Rule", [RuleParts.Common, .. classes.Select(one => one.Source)]);
        using var host = CreateSilo(assembly);
        RuleRun[] runs =
        [
            new("binary", Of("binary"), Of("binary"), host.Services.GetRequiredService<WriteChecks>().Binary),
            new("Newtonsoft.Json", Of("json"), Of("former"), new(new JsonFormat(Of("json").JsonSettings!))),
            new("System.Text.Json", Of("text"), Of("text"), new(new TextJsonFormat(new(Of("text").TextJsonOptions!)))),
        ];
        HashSet<int> failed = [];
        foreach (var run in runs)
            failed.UnionWith(await run.RunAsync(assembly, classes, showsAll));
        if (failed.Count > 0 && !showsAll)
            Console.WriteLine("To see one class, run with --rule, the same --seed and --show NUMBER.");
        Console.WriteLine($"{classes.Length - failed.Count} passed, {failed.Count} failed");
        return failed.Count;

        ProviderValues Of(string provider) => ProviderValues.Of(host.Services, "storage", provider);
    }

    /// <summary>The silo never starts. So its provider "former" does not reach cluster version 10.</summary>
    private static IHost CreateSilo(Assembly classes)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSerializer(serializer => serializer.AddAssembly(classes)).AddSingleton(classes.GetType("Hooks")!);
        builder.UseOrleans(silo => silo.UseLocalhostClustering().AddRaftReplication(_ => { })
            .AddRaftGrainStorage("former").AddRaftGrainStorage("json").AddRaftGrainStorage("binary")
            .AddRaftGrainStorage("text", options => options.GrainStorageSerializer =
                new SystemTextJsonGrainStorageSerializer(Options.Create(new SystemTextJsonGrainStorageSerializerOptions()))));
        builder.Services.AddOptions<RaftGrainStorageOptions>("binary").Configure<Serializer>(
            (options, serializer) => options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer));
        builder.Services.AddOptions<RaftGrainStorageOptions>("json").Configure<IGrainStorageSerializer, InternalParts, JsonAdvice>(
            (options, stock, parts, advice) => options.GrainStorageSerializer = JsonContracts.AddTo(stock, parts, advice));
        return builder.Build();
    }

    /// <returns>Null and the message if the write or the read fails.</returns>
    private static async Task<(object? Copy, string Text)> TryAsync<T>(Func<ValueTask<T>> step)
    {
        try
        {
            return (await step(), "");
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return (null, error.Message);
        }
    }

    private async Task<HashSet<int>> RunAsync(Assembly assembly, RuleClass[] classes, bool showsAll)
    {
        var counts = Enum.GetValues<Outcome>().ToDictionary(outcome => outcome, _ => 0);
        HashSet<int> failed = [];
        foreach (var (number, at) in classes.SelectMany(one => Enumerable.Range(0, RuleClass.Values).Select(at => (one.Number, at))))
        {
            var make = assembly.GetType($"C{number}")!.GetMethod("Make")!.CreateDelegate<Func<int, object>>();
            var value = make(at);
            Func<object, object, Task<(Outcome, string)>> judge = JudgeAsync;
            var (outcome, text) = await (Task<(Outcome, string)>)judge.Method.GetGenericMethodDefinition().MakeGenericMethod(value.GetType())
                .Invoke(this, [value, make(at)])!;
            counts[outcome]++;
            if ((outcome >= Outcome.Lost && failed.Add(number) && failed.Count <= MaxExamples) || showsAll)
                Console.WriteLine($"  class {number}, {name}: {outcome}\n    wrote {Getters.All.Print(make(at))}\n    {text}");
        }

        Console.WriteLine($"{name}: {string.Join(", ", counts.Select(count => $"{count.Key} {count.Value}"))}");
        if (!showsAll && (counts[Outcome.Right] == 0 || counts[Outcome.ChangedOnPurpose] == 0))
            throw new InvalidOperationException($"With {name}, no plain value or no callback has worked. So this run shows nothing.");
        return failed;
    }

    /// <param name="twin">An equal value. The oracle runs getters, which would fill the caches of the written one.</param>
    private async Task<(Outcome, string)> JudgeAsync<T>(T value, T twin)
    {
        var expected = Getters.All.Print(twin);
        var (written, refusal) = await TryAsync(() => current.WriteAsync(value, "The state", default, default, CancellationToken.None));
        if (Getters.All.Print(value) is var after && after != expected)
            return (Outcome.OriginalChanged, $"now   {after}");
        if (written is not ReadOnlyMemory<byte> record)
        {
            var (before, _) = await TryAsync(() => former.ReadAsync<T>(former.BytesOf(twin)));
            if (Getters.All.Print(before) != expected)
                return (Outcome.Refused, refusal);
            var wasWhole = Getters.WithMethods.Print(before) == Getters.WithMethods.Print(twin);
            return (wasWhole ? Outcome.RefusedButWasRight : Outcome.RefusedForField, refusal);
        }

        var (copy, error) = await TryAsync(() => current.ReadAsync<T>(record));
        var read = Getters.All.Print(copy);
        var outcome = read == expected ? Outcome.Right
            : proof.IsProven(value, record.Length) ? Outcome.ProvenButChanged
            : Getters.Unchanged.Print(copy) == Getters.Unchanged.Print(twin) ? Outcome.ChangedOnPurpose
            : Outcome.Lost;
        return (outcome, $"read  {read} {error}");
    }
}
