using System.Runtime.CompilerServices;

namespace Orleans.Replication;

/// <summary>Records the present content of an object.</summary>
internal interface IValueRecorder
{
    /// <returns>Null if this recorder cannot serialize the object.</returns>
    byte[]? TryRecord<T>(T value);

    /// <summary>Returns an object with the recorded content. That is the original object, if it has not changed.</summary>
    /// <returns>False if this recorder cannot read the record, for example because its host has been disposed.</returns>
    bool TryRestore<T>(T original, byte[] record, out T value);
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
        foreach (var recorder in FindAll())
        {
            if (recorder.TryRecord(value) is { } record)
                return () => Restore(value, record, recorder);
        }

        return () => value;
    }

    /// <summary>The host that has made the record may be gone, because it need not be the one that commits.</summary>
    private static T Restore<T>(T original, byte[] record, IValueRecorder first)
    {
        foreach (var recorder in FindAll().Prepend(first))
        {
            if (recorder.TryRestore(original, record, out var value))
                return value;
        }

        throw new ArgumentException($"A step of the transaction has a {typeof(T)} that cannot be read again. Nothing was written.");
    }

    private static IEnumerable<IValueRecorder> FindAll() =>
        _recorders.Select(reference => reference.TryGetTarget(out var recorder) ? recorder : null).OfType<IValueRecorder>();

    private static IEnumerable<WeakReference<IValueRecorder>> Without(IValueRecorder recorder) =>
        _recorders.Where(reference => reference.TryGetTarget(out var other) && other != recorder);
}
