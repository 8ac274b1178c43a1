using System.Runtime.CompilerServices;

namespace Orleans.Replication;

/// <summary>Records the present content of an object.</summary>
internal interface IValueRecorder
{
    /// <returns>A function that returns an object with that content; null if this recorder cannot serialize it.</returns>
    Func<T>? TryRecord<T>(T value);
}

/// <summary>
/// Keeps the objects of a <see cref="GroupTransaction"/> as they were when their step was added. A transaction knows no
/// services, so it uses the serializer of any silo, client or group in memory of this process. Thread-safe.
/// </summary>
internal static class StepValues
{
    private static readonly Lock Changing = new();

    /// <summary>The newest comes first. The references are weak, because nobody disposes a group in memory.</summary>
    private static volatile WeakReference<IValueRecorder>[] _recorders = [];

    public static void Add(IValueRecorder recorder)
    {
        lock (Changing)
            _recorders = [new(recorder), .. Without(recorder)];
    }

    public static void Remove(IValueRecorder recorder)
    {
        lock (Changing)
            _recorders = [.. Without(recorder)];
    }

    /// <remarks>An object that no recorder can serialize stays as it is. The commit then reports the reason.</remarks>
    public static Func<T> Keep<T>(T value)
    {
        if (value is null or string || !RuntimeHelpers.IsReferenceOrContainsReferences<T>())
            return () => value;
        foreach (var reference in _recorders)
        {
            if (reference.TryGetTarget(out var recorder) && recorder.TryRecord(value) is { } recorded)
                return recorded;
        }

        return () => value;
    }

    private static IEnumerable<WeakReference<IValueRecorder>> Without(IValueRecorder recorder) =>
        _recorders.Where(reference => reference.TryGetTarget(out var other) && other != recorder);
}
