using System.Collections.Concurrent;
using Microsoft.Extensions.Options;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Methods;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Tables;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Configuration;
using Orleans.Serialization.Session;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Providers.States.Builds;

/// <summary>
/// Keeps a leader of another build from losing or misreading values. The caller appends the layout of its types to an
/// operation, and the leader compares that with its own types. Orleans stops reading at the end of the operation, so a
/// leader that does not expect a layout ignores it. Thread-safe.
/// </summary>
internal sealed class BuildCheck(SerializerSessionPool sessions, TypeConverter names, IOptions<TypeManifestOptions> manifest)
{
    /// <summary>A leader sees one layout for each operation of each build. At this number, it forgets all comparisons.</summary>
    private const int MaxComparisons = 4096;

    // These two grow only with the types and methods of this program.
    private readonly ConcurrentDictionary<(StateMethod, Type), byte[]> _layouts = [];
    private readonly ConcurrentDictionary<Type, WireShape> _shapes = [];

    private readonly ConcurrentDictionary<byte[], BuildDifferences> _comparisons = new(ByteKeyComparer.Instance);

    private Type[] Serialized => field ??=
    [
        .. from codec in manifest.Value.Serializers.Concat(manifest.Value.FieldCodecs)
           where !codec.ContainsGenericParameters
           from contract in codec.GetInterfaces()
           where contract.IsGenericType && contract.GetGenericTypeDefinition() == typeof(IFieldCodec<>)
           select contract.GenericTypeArguments[0],
    ];

    /// <summary>Returns the layout that the caller appends to a call.</summary>
    /// <exception cref="Serialization.CodecNotFoundException">The state or the result has no serializer.</exception>
    public byte[] LayoutOf(IMethodCall call) =>
        _layouts.GetOrAdd((call.Method!, call.ResultType), static (key, self) => self.Describe(key.Item1, key.Item2), this);

    /// <summary>Compares a caller's layout with this build.</summary>
    /// <exception cref="UnreadableStateException">The layout is malformed, or has another format.</exception>
    public BuildDifferences Compare(ReadOnlyMemory<byte> layout)
    {
        if (_comparisons.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(layout.Span, out var known))
            return known;
        if (_comparisons.Count >= MaxComparisons)
            _comparisons.Clear();
        return _comparisons[layout.ToArray()] = new(TypeLayout.Decode(layout), sessions, names, ShapeOf);
    }

    /// <summary>
    /// For a collection without a serializer, such as a collection expression, Orleans names the codec of the declared
    /// interface. It writes the items like those of the class that this method returns. Other types are returned as they are.
    /// </summary>
    internal static Type WrittenAs(Type named) => named.Assembly != typeof(IFieldCodec).Assembly ? named : (
        from contract in named.GetInterfaces()
        where contract.IsGenericType && contract.GetGenericTypeDefinition() == typeof(IFieldCodec<>)
        let declared = contract.GenericTypeArguments[0]
        from open in (Type[])[typeof(List<>), typeof(HashSet<>), typeof(Dictionary<,>)]
        where declared.IsInterface && open.GetGenericArguments().Length == declared.GenericTypeArguments.Length
        let collection = open.MakeGenericType(declared.GenericTypeArguments)
        where collection.IsAssignableTo(declared)
        select collection).FirstOrDefault() ?? named;

    private WireShape ShapeOf(Type type) =>
        _shapes.GetOrAdd(type, static (type, codecs) => WireShape.Of(WrittenAs(type), codecs), sessions.CodecProvider);

    private byte[] Describe(StateMethod method, Type result)
    {
        // Without these two calls, Orleans would only report that the name of the call is not allowed.
        sessions.CodecProvider.GetCodec(method.StateType);
        sessions.CodecProvider.GetCodec(result);
        var arguments = method.Parameters.Where(parameter => !parameter.IsContext).Select(parameter => parameter.Type);
        return new LayoutWriter(sessions, names, () => Serialized).Describe(method.StateType, [result, .. arguments]);
    }
}
