using System.Reflection;
using System.Text.Json;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Storage;

namespace Orleans.Replication.JsonClasses.Runs;

/// <summary>The result of writing or reading one class.</summary>
/// <param name="Seen">The behaviour of each member. A writer reports what readers must see.</param>
/// <param name="Error">Null unless the serializer threw, or a write changed the application's objects.</param>
internal sealed record Outcome(string[] Seen, string? Record = null, string? Error = null);

/// <summary>Writes or reads all classes with one serializer. It needs its own process, because reads damage statics.</summary>
internal sealed class Worker(Assembly library, IGrainStorageSerializer serializer)
{
    private const int WriteTimeSeconds = 1_000;
    private const int ReadTimeSeconds = 1_000_000;

    /// <summary>Prints one <see cref="Outcome"/> in a line for each class.</summary>
    public static void Run(Workspace workspace, Job job)
    {
        var library = Assembly.LoadFrom(workspace.Library);
        var build = job.Reader ?? job.Writer;
        var workers = Enum.GetValues<Settings>()
            .ToDictionary(settings => settings, settings => new Worker(library, Serializers.Create(build, library, settings)));
        var written = job.Reader is null ? null : workspace.Load(new(job.Writer));
        foreach (var (index, state) in workspace.Classes.Index())
        {
            var worker = workers[state.Settings];
            var outcome = written is null ? worker.Write(state) : worker.Read(state, written[index].Record);
            Console.WriteLine(JsonSerializer.Serialize(outcome));
        }
    }

    public Outcome Read(StateClass state, string? record)
    {
        if (record is null)
            return new([], Error: "The write has failed.");
        SetClock(ReadTimeSeconds);
        try
        {
            // A reader may learn from its first reading, so the second one can differ.
            var first = ReadOnce();
            var second = ReadOnce();
            return new([.. first.Zip(second, (one, other) => one == other ? one : $"{one}, but then {other}")]);
        }
        catch (TargetInvocationException error)
        {
            return new([], Error: Describe(error));
        }

        string[] ReadOnce()
        {
            var value = Call(nameof(serializer.Deserialize), state, new BinaryData(record));
            return Observe(state, value, isRead: true);
        }
    }

    private static string Describe(Exception error)
    {
        var cause = error.GetBaseException();
        return $"{cause.GetType().Name}: {cause.Message}";
    }

    private Outcome Write(StateClass state)
    {
        // Observing may change a value, so each step has its own.
        var expected = Observe(state, Create(state), isRead: false);
        var value = Create(state);
        BinaryData record;
        try
        {
            record = (BinaryData)Call(nameof(serializer.Serialize), state, value)!;
        }
        catch (TargetInvocationException error)
        {
            return new(expected, Error: Describe(error));
        }

        var later = Observe(state, Create(state), isRead: false);
        var damage = later.SequenceEqual(expected) ? null : $"The write changed statics: {string.Join(" | ", later)}";
        return new(expected, OlderRecords.Apply(state.Edit, record.ToString()), damage);
    }

    private string[] Observe(StateClass state, object? value, bool isRead)
    {
        var observe = Find(state, "Observe");
        var seen = new string[state.Members.Length + 1];
        for (var position = 0; position < seen.Length; position++)
        {
            try
            {
                seen[position] = (string)observe.Invoke(null, [value, position, isRead])!;
            }
            catch (TargetInvocationException error) when (isRead)
            {
                seen[position] = Describe(error);
            }
        }

        return seen;
    }

    private object? Create(StateClass state)
    {
        SetClock(WriteTimeSeconds);
        return Find(state, "Create").Invoke(null, null);
    }

    private object? Call(string name, StateClass state, object? argument)
    {
        var method = typeof(IGrainStorageSerializer).GetMethod(name)!;
        return method.MakeGenericMethod(Find(state, "Create").ReturnType).Invoke(serializer, [argument]);
    }

    private MethodInfo Find(StateClass state, string name) => library.GetType($"C{state.Number}.Case")!.GetMethod(name)!;

    private void SetClock(int seconds) => library.GetType("Clock")!.GetField("Seconds")!.SetValue(null, seconds);
}
