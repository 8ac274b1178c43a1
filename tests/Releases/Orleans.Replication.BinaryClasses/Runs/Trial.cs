using System.Collections;
using System.Reflection;
using Orleans.Replication.BinaryClasses.Classes;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <param name="Read">Which build has read which value, and how.</param>
/// <param name="Error">Null if a wrong value was read.</param>
internal sealed record Failure(string Read, string Problem, Exception? Error = null);

/// <summary>Each build of a pair writes values of several sizes, and the other one reads them in each way.</summary>
internal sealed class Trial(ClassPair pair)
{
    /// <summary>The ranges of the number of objects. Orleans changes its table of objects at 64.</summary>
    private static readonly (int Min, int Max)[] Sizes = [(1, 5), (5, 40), (40, 200), (200, 2000)];

    private readonly Random _random = new(pair.Seed);

    public ClassPair Pair => pair;

    public List<Failure> Failures { get; } = [];

    public int RightReads { get; private set; }

    /// <summary>The reads that were refused because the reader's type cannot hold a value.</summary>
    public int RightRefusals { get; private set; }

    /// <summary>The number of directions in which the state contracts have a break.</summary>
    public int Breaks { get; private set; }

    public static async Task<Trial> RunAsync(ClassPair pair, Build former, Build next)
    {
        var trial = new Trial(pair);
        await trial.RunAndJudgeAsync(former, next, isUndone: false);
        await trial.RunAndJudgeAsync(next, former, isUndone: true);
        return trial;
    }

    private async Task RunAndJudgeAsync(Build writer, Build reader, bool isUndone)
    {
        var earlierRefusals = RightRefusals;
        await RunAsync(writer, reader);
        var verdict = new Verdict(pair, isUndone, writer.Describe(pair), reader.Describe(pair));
        if (verdict.IsBreak)
            Breaks++;
        if (verdict.FindFault(wasRefused: RightRefusals > earlierRefusals) is { } fault)
            Failures.Add(new($"The contract of {reader} after that of {writer}", fault));
    }

    private async Task RunAsync(Build writer, Build reader)
    {
        var writing = writer.StoreOf(pair);
        var reading = reader.StoreOf(pair);
        foreach (var (min, max) in Sizes)
        {
            var objects = _random.Next(min, max + 1);
            var hasExtremes = _random.Next(3) == 0;
            var value = new ValueMaker(_random, writer.CommonTypes, writer.ClassOf(pair), objects, hasExtremes).Make(writing.Type);
            var mayRefuse = IsBeyondReader(value, writer, reader);
            foreach (var way in Enum.GetValues<Way>())
            {
                var record = await writing.WriteAsync(value, way);
                var comparison = new Comparison(reader.ClassOf(pair), writer.MembersOf(pair), reader.MembersOf(pair));
                var title = $"{reader} reads {record.Length} bytes as {way}";
                object? read;
                try
                {
                    read = await reading.ReadAsync(record, way);
                }
                catch (Exception error) when (error is not OutOfMemoryException)
                {
                    NoteRefusal(title, error, mayRefuse);
                    continue;
                }

                NoteRead(title, comparison.Find(value, read));
            }
        }
    }

    private void NoteRead(string title, string? difference)
    {
        if (difference is null)
            RightReads++;
        else
            Failures.Add(new(title, $"value{difference}"));
    }

    private void NoteRefusal(string title, Exception error, bool mayRefuse)
    {
        if (mayRefuse)
            RightRefusals++;
        else
            Failures.Add(new(title, error.GetBaseException().Message.ReplaceLineEndings(" "), error));
    }

    private bool IsBeyondReader(object root, Build writer, Build reader)
    {
        if (!pair.ChangesNumber)
            return false;
        var written = EditedIn(writer, reader);
        var type = EditedIn(reader, writer).PropertyType;
        var held = pair.Nesting == Nesting.Root ? root : root.GetType().GetProperty("Value")!.GetValue(root);
        var edited = (held as IDictionary)?.Values ?? held as IEnumerable ?? new[] { held };
        return edited.OfType<object>().Any(one => Comparison.IsBeyond(written.GetValue(one), type));
    }

    private PropertyInfo EditedIn(Build build, Build other) =>
        build.ClassOf(pair).GetProperty(build.MembersOf(pair).Except(other.MembersOf(pair)).Single().Name)!;
}
