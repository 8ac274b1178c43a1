using System.Diagnostics;
using System.Reflection;
using Orleans.Replication.Testing;

namespace Behaviours.Running;

/// <summary>
/// Marks a static method as a behaviour. Its parameters can be <see cref="Facts"/>, the <see cref="Tool"/>, a
/// <see cref="Cluster"/> of three silos that it shares with others and must not disturb, and an
/// <see cref="IReplicationGroup"/>. With a group, it runs three times: on a silo, on a client, and in memory.
/// </summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class BehaviourAttribute : Attribute
{
    /// <summary>True if it changes a setting of the whole process. It then runs after the others.</summary>
    public bool Alone { get; init; }
}

/// <summary>Runs the behaviours at the same time. One that throws or hangs does not stop the others.</summary>
public sealed class Runner(Tool tool)
{
    private static readonly TimeSpan TimeLimit = TimeSpan.FromMinutes(10);
    private readonly Lazy<Task<Cluster>> _shared = new(() => Cluster.StartAsync(silos: 3, withClient: true));

    /// <summary>Returns the facts of the chosen behaviours, in the order of their names.</summary>
    public async Task<IReadOnlyList<Facts>> RunAsync(Func<string, bool> isChosen)
    {
        var runs = typeof(Runner).Assembly.GetTypes().SelectMany(type => type.GetMethods())
            .Where(method => method.IsDefined(typeof(BehaviourAttribute)))
            .SelectMany(method => PlacesOf(method).Select(place => new Run(method, place)))
            .Where(run => isChosen(run.Name)).ToLookup(run => run.IsAlone);

        List<Facts> results = [.. await Task.WhenAll(runs[false].Select(ObserveAsync))];
        if (_shared is { IsValueCreated: true, Value.IsCompletedSuccessfully: true })
        {
            var cluster = await _shared.Value;
            await Task.Run(() => cluster.DisposeAsync().AsTask()).WaitAsync(TimeLimit)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        foreach (var run in runs[true])
            results.Add(await ObserveAsync(run));
        return [.. results.OrderBy(facts => facts.Name, StringComparer.Ordinal)];
    }

    private static string?[] PlacesOf(MethodInfo method) =>
        method.GetParameters().Any(parameter => parameter.ParameterType == typeof(IReplicationGroup))
            ? ["silo", "client", "memory"]
            : [null];

    private async Task<Facts> ObserveAsync(Run run)
    {
        var (facts, watch) = (new Facts(run.Name), Stopwatch.StartNew());
        try
        {
            await Task.Run(async () =>
            {
                var arguments = await Task.WhenAll(
                    run.Method.GetParameters().Select(parameter => ArgumentAsync(parameter.ParameterType, run, facts)));
                await (Task)run.Method.Invoke(null, arguments)!;
            }).WaitAsync(TimeLimit);
            if (facts.Lines.Count == 0)
                throw new InvalidOperationException("The behaviour has noted no fact.");
        }
        catch (Exception error)
        {
            facts.Fail(error);
            Console.Error.WriteLine($"{run.Name} has failed: {error}");
        }

        Console.Error.WriteLine($"{watch.Elapsed.TotalSeconds,4:F0} s {run.Name}");
        return facts;
    }

    private async Task<object> ArgumentAsync(Type type, Run run, Facts facts) => (type.Name, run.Place) switch
    {
        (nameof(Facts), _) => facts,
        (nameof(Tool), _) => tool,
        (nameof(Cluster), _) => await _shared.Value,
        (nameof(IReplicationGroup), "silo") => (await _shared.Value).Group,
        (nameof(IReplicationGroup), "client") => (await _shared.Value).Client.GetRequiredService<IReplicationGroup>(),
        (nameof(IReplicationGroup), _) => new InMemoryReplicationGroup(),
        _ => throw new ArgumentException($"A behaviour cannot have a parameter of the type {type}."),
    };

    private sealed record Run(MethodInfo Method, string? Place)
    {
        public string Name => $"{Method.DeclaringType!.Name}.{Method.Name}{(Place is null ? "" : $".{Place}")}";

        public bool IsAlone => Method.GetCustomAttribute<BehaviourAttribute>()!.Alone;
    }
}
