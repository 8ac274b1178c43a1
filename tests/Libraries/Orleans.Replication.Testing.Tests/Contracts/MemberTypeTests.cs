using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Globalization;
using System.Text;
using Newtonsoft.Json.Linq;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>Changes the type of a member to each other type, and holds the verdict against what the real reader does.</summary>
[Trait("Takes", "medium")]
public sealed class MemberTypeTests(Builds builds) : IClassFixture<Builds>
{
    private static readonly int[] Items = [3, -5, 3, int.MaxValue];

    private static readonly Dictionary<string, int> Pairs = new() { ["b"] = -5 };

    private static readonly Sample[] Samples =
    [
        Of<sbyte>(-7, sbyte.MaxValue), Of<short>(-7, short.MaxValue), Of(-7, 1 << 24, int.MinValue), Of(-7L, 1L << 40),
        Of<byte>(7, byte.MaxValue), Of<ushort>(7, ushort.MaxValue), Of(7u, 1u << 31), Of(7ul, 1ul << 40),
        Of(7.5f), Of(7.5, 1.000000001), Of(7.5m, 1.00000000000000000001m), Of<int?>(-7, null), Of<long?>(1L << 40, null),
        Of(true), Of('x'), Of("some text"), Of(Guid.Parse("01234567-89ab-cdef-0123-456789abcdef")), Of<byte[]>([1, 200]),
        Of(new DateTime(2030, 1, 2, 3, 4, 5, DateTimeKind.Utc)), Of(new DateTimeOffset(2030, 1, 2, 3, 4, 5, TimeSpan.FromHours(2))),
        Of(TimeSpan.FromDays(3)), Of(new DateOnly(2030, 1, 2)), Of(Level.High, (Level)(-100_000)),
        Of<List<int>>([.. Items]), Of<int[]>([.. Items]), Of<List<long>>([1L << 40, 1L << 40]), Of<List<int?>>([3, null, 3]),
        Of<List<string>>(["b", "a", "b"]), Of<List<Level>>([Level.High, Level.High]), Of<HashSet<int>>([.. Items]),
        Of<HashSet<long>>([1L << 40]), Of<SortedSet<int>>([.. Items]), Of(new Queue<int>(Items)),
        Of(new Collection<int>([.. Items])), Of(new ReadOnlyCollection<int>([.. Items])), Of(new ConcurrentQueue<int>(Items)),
        Of(Items.ToImmutableList()), Of(Items.ToImmutableArray()), Of(ImmutableQueue.Create(Items)), Of(Items.ToImmutableHashSet()),
        Of<IEnumerable<int>>(Items.ToList(), Items.ToArray(), Items.ToHashSet()),
        Of<ICollection<int>>(Items.ToList(), Items.ToArray(), Items.ToHashSet()),
        Of<IReadOnlyCollection<int>>(Items.ToList(), Items.ToArray(), Items.ToHashSet()),
        Of<IList<int>>(Items.ToList(), Items.ToArray()), Of<IReadOnlyList<int>>(Items.ToList(), Items.ToArray()),
        Of<IReadOnlyList<long>>(new List<long> { 1L << 40 }), Of<ISet<int>>(Items.ToHashSet()), Of<IReadOnlySet<int>>(Items.ToHashSet()),
        Of(Pairs), Of(new Dictionary<string, long> { ["b"] = 1L << 40 }), Of(new SortedDictionary<string, int>(Pairs)),
        Of(new ConcurrentDictionary<string, int>(Pairs)), Of(new ReadOnlyDictionary<string, int>(Pairs)),
        Of(Pairs.ToImmutableDictionary()), Of<IDictionary<string, int>>(Pairs), Of<IReadOnlyDictionary<string, int>>(Pairs),
        Of((3, "a")), Of((1L << 40, "a")), Of(Tuple.Create(3, "a")), Of(KeyValuePair.Create("a", 3)), Of<object>(),
    ];

    public enum Level
    {
        Low,
        High,
    }

    [Theory]
    [InlineData(Builds.Binary)]
    [InlineData(Builds.Json)]
    [InlineData(Builds.TextJson)]
    public async Task A_change_that_is_called_safe_reads_each_value(string format)
    {
        var contracts = Samples.ToDictionary(sample => sample, sample => Describe(format, sample));
        List<string> misread = [];
        var safe = 0;
        foreach (var former in Samples)
        {
            var records = await former.WriteAsync(builds, format);
            foreach (var now in Samples.Where(now => now != former && IsSafe(contracts[former], contracts[now])))
            {
                safe += records.Count;
                foreach (var (record, written) in records)
                {
                    if (await now.ReadAsync(builds, format, record) is var read && read != written && !AreEqualSets(former, now, written, read))
                        misread.Add($"{former} to {now}: {written} is read as {read}");
                }
            }
        }

        Assert.True(misread.Count == 0, string.Join('\n', misread));
        Assert.InRange(safe, 150, int.MaxValue);
    }

    private static bool IsSafe(ContractSet former, ContractSet now) =>
        Builds.Compare(former, now) is { Breaks: [] } found && !found.Notes.Exists(note => note.Contains("rounded", StringComparison.Ordinal));

    /// <summary>Without the names of classes, one set reads another one. The order of a set is no value.</summary>
    private static bool AreEqualSets(Sample former, Sample now, string written, string read) =>
        $"{former}".Contains("Set`", StringComparison.Ordinal) && $"{now}".Contains("Set`", StringComparison.Ordinal)
        && written.Split(' ', '[', ']').Order().SequenceEqual(read.Split(' ', '[', ']').Order());

    private static Sample<T> Of<T>(params T[] values) => new(values);

    /// <summary>Makes values of different types comparable. An enum is its number.</summary>
    private static string Show(object? value) => value switch
    {
        null => "null",
        string text => decimal.TryParse(text, CultureInfo.InvariantCulture, out var number) ? Show(number) : text,
        DateTime time => Show(new DateTimeOffset(time)),
        float or double => Show(decimal.Parse(((IFormattable)Convert.ToDouble(value, null)).ToString("F9", null), null)),
        Enum or sbyte or short or int or long or byte or ushort or uint or ulong => Show(Convert.ToDecimal(value, null)),
        decimal number => number.ToString("0.#########################", CultureInfo.InvariantCulture),
        IEnumerable items => $"[{string.Join(' ', items.Cast<object>().Select(Show))}]",
        _ => $"{value}",
    };

    /// <summary>The class of the state keeps its name in both builds.</summary>
    private ContractSet Describe(string format, Sample sample)
    {
        var set = builds.Describe(format, sample.Holder);
        return Builds.Edit(set, set.States.Values.Single().Type.Text, "Holder");
    }

    [GenerateSerializer]
    internal sealed class Holder<T>
    {
        [Id(0)]
        public T? Value { get; set; }
    }

    private abstract class Sample
    {
        public abstract Type Holder { get; }

        /// <summary>Leaves out the values that this format cannot keep in any build.</summary>
        public abstract Task<List<(ReadOnlyMemory<byte> Record, string Value)>> WriteAsync(Builds builds, string format);

        public abstract Task<string> ReadAsync(Builds builds, string format, ReadOnlyMemory<byte> record);

        public override string ToString() => Holder.GenericTypeArguments[0].ToString();
    }

    private sealed class Sample<T>(T[] values) : Sample
    {
        public override Type Holder => typeof(Holder<T>);

        public override async Task<List<(ReadOnlyMemory<byte> Record, string Value)>> WriteAsync(Builds builds, string format)
        {
            List<(ReadOnlyMemory<byte>, string)> records = [];
            foreach (var value in values)
            {
                var record = builds.ValuesOf(format).Import(new Holder<T> { Value = value });
                if (format == Builds.Json)
                {
                    var json = JObject.Load(new Newtonsoft.Json.JsonTextReader(new StringReader(Encoding.UTF8.GetString(record.Span)))
                    {
                        DateParseHandling = Newtonsoft.Json.DateParseHandling.None,
                        FloatParseHandling = Newtonsoft.Json.FloatParseHandling.Decimal,
                    });
                    json.Remove("$type");
                    record = Encoding.UTF8.GetBytes(json.ToString());
                }

                if (await ReadAsync(builds, format, record) == Show(value))
                    records.Add((record, Show(value)));
            }

            return records;
        }

        public override async Task<string> ReadAsync(Builds builds, string format, ReadOnlyMemory<byte> record)
        {
            try
            {
                return Show((await builds.ValuesOf(format).ReadAsync<Holder<T>>(record))!.Value);
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                return error.GetType().Name;
            }
        }
    }
}
