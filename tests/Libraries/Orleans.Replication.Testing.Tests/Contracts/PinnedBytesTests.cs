using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.IO.Hashing;
using System.Numerics;
using System.Reflection;
using System.Text;
using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Serialization;
using Orleans.Concurrency;
using Orleans.Replication.Serialization.Builds;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Runtime;
using Orleans.Serialization.Session;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// Records, clusters and other silos have the descriptions of classes. So no build may describe a class differently than
/// PinnedBytes.txt does. That file explains its columns.
/// </summary>
public sealed partial class PinnedBytesTests(Builds builds) : IClassFixture<Builds>
{
    private static readonly Type[] Plain =
    [
        typeof(bool), typeof(char), typeof(sbyte), typeof(byte), typeof(short), typeof(ushort), typeof(int), typeof(uint), typeof(long),
        typeof(ulong), typeof(Int128), typeof(UInt128), typeof(BigInteger), typeof(Half), typeof(float), typeof(double), typeof(decimal),
        typeof(string), typeof(Guid), typeof(DateTime), typeof(DateTimeOffset), typeof(TimeSpan), typeof(DateOnly), typeof(TimeOnly),
        typeof(byte[]), typeof(Memory<byte>), typeof(ReadOnlyMemory<byte>), typeof(Uri), typeof(Version), typeof(Type), typeof(object),
        typeof(GrainId), typeof(SiloAddress), typeof(IGrainWithStringKey), typeof(int?), typeof(Level), typeof(Level?), typeof(Item),
        typeof(Item[]), typeof(Item[,]), typeof(Cart), typeof(Part), typeof(ArrayList), typeof(Hashtable), typeof(ValueTuple),
        typeof((int, int, int, int, int, int, int, Item)),
    ];

    private static readonly Type[] Generic =
    [
        typeof(List<>), typeof(Queue<>), typeof(Stack<>), typeof(LinkedList<>), typeof(Collection<>), typeof(ReadOnlyCollection<>),
        typeof(ObservableCollection<>), typeof(HashSet<>), typeof(SortedSet<>), typeof(ConcurrentQueue<>), typeof(ConcurrentBag<>),
        typeof(ImmutableArray<>), typeof(ImmutableList<>), typeof(ImmutableQueue<>), typeof(ImmutableStack<>), typeof(ImmutableHashSet<>),
        typeof(ImmutableSortedSet<>), typeof(FrozenSet<>), typeof(Memory<>), typeof(ReadOnlyMemory<>), typeof(ArraySegment<>),
        typeof(Immutable<>), typeof(IEnumerable<>), typeof(ICollection<>), typeof(IList<>), typeof(IReadOnlyList<>), typeof(ISet<>),
        typeof(Dictionary<,>), typeof(SortedDictionary<,>), typeof(SortedList<,>), typeof(ConcurrentDictionary<,>),
        typeof(ReadOnlyDictionary<,>), typeof(ImmutableDictionary<,>), typeof(ImmutableSortedDictionary<,>), typeof(FrozenDictionary<,>),
        typeof(IDictionary<,>), typeof(IReadOnlyDictionary<,>), typeof(KeyValuePair<,>), typeof(Tuple<,>), typeof(ValueTuple<,>),
    ];

    internal enum Level : byte
    {
        Low,
        High = 200,
    }

    [Fact]
    public void Each_class_is_described_as_before()
    {
        var pinned = File.ReadLines(Path.Combine(AppContext.BaseDirectory, "Contracts", "PinnedBytes.txt"))
            .Where(line => line is [not '#', ..]).ToList();
        var names = pinned.Select(line => line.Split(' ')[0]).ToHashSet();

        Assert.NotEmpty(pinned);
        Assert.Equal(pinned, Classes().Where(type => names.Contains(NameOf(type))).Select(Describe).Order(StringComparer.Ordinal));
    }

    /// <summary>The classes of the edit table, and each type of a library in each kind of member.</summary>
    private static IEnumerable<Type> Classes() =>
    [
        .. typeof(Edits).GetNestedTypes(BindingFlags.NonPublic).Where(edit => edit != typeof(Edits.Endless))
            .SelectMany(edit => RunningBuilds.Names.Select(name => edit.GetNestedType(name, BindingFlags.NonPublic))).OfType<Type>(),
        .. Plain.Concat(Generic.Select(Close)).Select(type => typeof(Members<>).MakeGenericType(type)),
    ];

    private static Type Close(Type open) => open.MakeGenericType(new[] { typeof(Level), typeof(Item) }[^open.GetGenericArguments().Length..]);

    private static string NameOf(Type type) => type.IsGenericType
        ? Qualifiers().Replace(type.GenericTypeArguments[0].ToString(), "")
        : $"{type.DeclaringType!.Name}.{type.Name}";

    [GeneratedRegex(@"\w+[.+]|`\d")]
    private static partial Regex Qualifiers();

    private static string HashOf(string text) => $"{XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(text)):x8}";

    private string Describe(Type type)
    {
        var sessions = builds.Services.GetRequiredService<SerializerSessionPool>();
        var layouts = new LayoutWriter(sessions, builds.Services.GetRequiredService<TypeConverter>(), () => []);
        var shape = WireShape.Of(type, sessions.CodecProvider);
        var note = HashOf(ShapeNames.Of(shape, type)?.Text ?? "");
        var layout = HashOf(Convert.ToHexString(layouts.Describe(type, typeof(int), []).Encode()));
        var camelCase = Contract(Builds.Json, settings =>
        {
            settings.ContractResolver = new DefaultContractResolver { NamingStrategy = new CamelCaseNamingStrategy() };
            settings.Converters = [.. settings.Converters, new StringEnumConverter()];
        });
        return $"{NameOf(type)} {shape} {note} {layout} {Contract(Builds.Binary)} {Contract(Builds.Json)} {camelCase}";

        string Contract(string format, Action<JsonSerializerSettings>? change = null)
        {
            var set = builds.Describe(format, type, change);
            var state = set.States.Values.Single();
            return HashOf($"{ContractText.Write(set)} {set.HashOf(state)} {set.WholeHashOf(state)}");
        }
    }

    [GenerateSerializer]
    internal sealed record Item(string Name, [property: Obsolete("It is marked.")] int Count);

    [GenerateSerializer]
    internal sealed class Cart : List<Item>
    {
        [Id(0)] public string? Owner { get; set; }
    }

    [GenerateSerializer]
    internal abstract class Part
    {
        [Id(0), JsonProperty("mass", Required = Required.Always)] public double Weight { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Wheel : Part
    {
        [Id(0), JsonConverter(typeof(StringEnumConverter))] public Level Wear { get; set; }
        [Id(1), JsonProperty(ItemConverterType = typeof(StringEnumConverter))] public List<Level>? History { get; set; }
    }

    [GenerateSerializer]
    internal record Parameters<T>(T ByPosition, [Id(4)] T ById);

    [GenerateSerializer]
    internal sealed record Members<T>() : Parameters<T>(default!, default!)
    {
        [Id(0)] private readonly T _shown = default!;

        [Id(1)] public T Settable { get; set; } = default!;
        [Id(3)] public T GetOnly { get; } = default!;
        [Id(4)] public T PrivateSetter { get; private set; } = default!;
        [Id(5)] internal T Hidden { get; set; } = default!;

        public T Shown => _shown;
        public T Computed => ById;
    }
}
