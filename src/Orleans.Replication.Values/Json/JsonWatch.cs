using System.Buffers;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Binary;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Notices JSON that may be unreadable, while it is written. Orleans' serializer passes no context to its contracts. It
/// never waits, so they report to the thread.
/// </summary>
internal static class JsonWatch
{
    /// <summary>Newtonsoft.Json writes any depth. It reads only this one, unless its settings allow more.</summary>
    private const int UsualMaxDepth = 64;

    private static readonly SearchValues<byte> Marks = SearchValues.Create(@"{}[]\"u8);

    [ThreadStatic]
    private static Finding _finding;

    private enum Finding { NotWatched, Nothing, Suspect, Cut }

    /// <summary>True while a value is decoded before it is stored.</summary>
    [field: ThreadStatic]
    public static bool IsChecking { get; private set; }

    /// <summary>True if the rest of the value is left out (<see cref="MayGoDeeper"/>).</summary>
    public static bool IsCut => _finding == Finding.Cut;

    /// <summary>Decodes a value that can still be refused. This also fails if a setter refuses a stored default.</summary>
    public static T Check<T>(Func<T> read)
    {
        var outer = IsChecking;
        IsChecking = true;
        try
        {
            return read();
        }
        finally
        {
            IsChecking = outer;
        }
    }

    /// <summary>Calls a serializer.</summary>
    /// <exception cref="ArgumentException">The value is too deep for the stack.</exception>
    public static (TResult Result, bool IsSuspect) Run<TCall, TResult>(string kind, TCall call, Func<TCall, TResult> serialize)
    {
        (var outer, _finding) = (_finding, Finding.Nothing);
        try
        {
            var result = serialize(call);
            return _finding == Finding.Cut ? throw Nesting.TooDeepForStack(kind) : (result, _finding == Finding.Suspect);
        }
        finally
        {
            _finding = outer;
        }
    }

    /// <summary>Reports a value that may be unreadable.</summary>
    public static void Suspect()
    {
        if (_finding == Finding.Nothing)
            _finding = Finding.Suspect;
    }

    /// <summary>
    /// False if the stack is nearly full. The rest of the value is then left out, and <see cref="Run"/> refuses it. An
    /// exception would not do: each level catches it and throws it again, which overflows the stack.
    /// </summary>
    public static bool MayGoDeeper()
    {
        if (_finding != Finding.NotWatched && !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            _finding = Finding.Cut;
        return !IsCut;
    }

    /// <summary>True if the JSON has more levels than the usual settings read.</summary>
    public static bool IsDeep(ReadOnlySpan<byte> json)
    {
        var (depth, isInText) = (0, false);
        while (depth <= UsualMaxDepth && json.IndexOfAny(Marks) is >= 0 and var at)
        {
            isInText ^= int.IsOddInteger(json[..at].Count((byte)'"'));
            if (json[at] == '\\')
                at = Math.Min(at + 1, json.Length - 1);
            else if (!isInText)
                depth += json[at] is (byte)'{' or (byte)'[' ? 1 : -1;
            json = json[(at + 1)..];
        }

        return depth > UsualMaxDepth;
    }
}
