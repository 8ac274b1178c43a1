using System.Collections.Concurrent;
using Microsoft.Extensions.Options;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Methods;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Tables;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;
using Orleans.Serialization.Session;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>The types on which an operation works, in this build.</summary>
/// <param name="State">The type of the state, or of the items of a dictionary.</param>
internal readonly record struct OperationTypes(Type State, Type Result);

/// <summary>The encoded <see cref="OperationLayout"/> of an operation in this build.</summary>
internal sealed record OwnLayout(byte[] Bytes, long Hash);

/// <summary>
/// Keeps a leader of another build from losing or misreading values. The caller appends <c>flags | hash of its layout</c> to an
/// operation. A leader that does not know the hash asks for the layout, and the caller repeats the call with the layout after
/// the hash. The leader compares that with its own types once. Thread-safe.
/// </summary>
/// <remarks>Orleans stops reading at the end of the operation, so a leader of an earlier release ignores all that.</remarks>
internal sealed class BuildCheck(SerializerSessionPool sessions, TypeConverter names, IOptions<TypeManifestOptions> manifest)
{
    /// <summary>The flag of a caller that accepts a loss, and wants a report of it.</summary>
    private const byte MayLose = 1;

    /// <summary>
    /// A leader sees one layout for each operation of each build. At this number, it forgets all comparisons.
    /// </summary>
    private const int MaxComparisons = 4096;

    // These two grow only with the types and methods of this program.
    private readonly ConcurrentDictionary<(object MethodOrClass, OperationTypes), OwnLayout?> _layouts = [];
    private readonly ConcurrentDictionary<Type, WireShape> _shapes = [];

    /// <summary>Null stands for a layout without differences.</summary>
    private readonly ConcurrentDictionary<(long Hash, OperationTypes), BuildDifferences?> _comparisons = [];

    private Type[] Serialized => field ??= [.. BinaryModels.SerializedIn(manifest.Value)];

    /// <summary>Appends the request for the check to an operation, on the caller.</summary>
    public static void Request(OwnLayout layout, bool mayLose, FieldWriter operation) =>
        operation.Byte(mayLose ? MayLose : (byte)0).Int64(layout.Hash);

    /// <returns>Null for a method that this build lacks, and for a class whose types lack a serializer.</returns>
    /// <exception cref="CodecNotFoundException">The state or the result of a method has no serializer.</exception>
    public OwnLayout? LayoutOf(object operation, OperationTypes types) =>
        (operation is IMethodCall call ? call.Method : (object)operation.GetType()) is { } subject
            ? _layouts.GetOrAdd((subject, types), static (key, self) => self.Describe(key.MethodOrClass, key.Item2), this)
            : null;

    /// <summary>Compares the caller's build with this one, on the leader.</summary>
    /// <param name="operation">The operation, as this build has read it; null if it could not.</param>
    /// <param name="types">Its types in this build.</param>
    /// <param name="request">The bytes after the operation.</param>
    /// <returns>No differences if there are none, or if the caller has not requested the check.</returns>
    /// <exception cref="LayoutNeededException">The caller must repeat the call with its layout.</exception>
    /// <exception cref="UnreadableStateException">The request is malformed, or has another format.</exception>
    public (BuildDifferences? Differences, bool MayLose) Compare(
        object? operation, OperationTypes types, ReadOnlyMemory<byte> request)
    {
        if (request.IsEmpty)
            return default;
        var reader = FieldReader.Body(request);
        var (mayLose, hash, layout) = ((reader.Byte() & MayLose) != 0, reader.Int64(), reader.Rest());
        if (_comparisons.TryGetValue((hash, types), out var differences))
            return (differences, mayLose);
        if (layout.IsEmpty ? !IsOwn(operation, types, hash) : OperationLayout.HashOf(layout.Span) != hash)
            throw new LayoutNeededException();
        if (!layout.IsEmpty)
            differences = new(OperationLayout.Decode(layout), types, sessions, names, ShapeOf, TypesIn);
        if (_comparisons.Count >= MaxComparisons)
            _comparisons.Clear();
        return (_comparisons[(hash, types)] = differences is { IsEmpty: false } ? differences : null, mayLose);
    }

    private WireShape ShapeOf(Type type) =>
        _shapes.GetOrAdd(
            type, static (type, codecs) => WireShape.Of(WireShape.WrittenAs(type), codecs), sessions.CodecProvider);

    private bool IsOwn(object? operation, OperationTypes types, long hash)
    {
        try
        {
            return operation is not null && LayoutOf(operation, types)?.Hash == hash;
        }
        catch (CodecNotFoundException)
        {
            return false;
        }
    }

    private LayoutWriter CreateWriter() => new(sessions, names, () => Serialized);

    private HashSet<Type> TypesIn(Type state) => CreateWriter().TypesIn(state);

    private OwnLayout? Describe(object methodOrClass, OperationTypes types)
    {
        try
        {
            if (methodOrClass is StateMethod)
            {
                // Without these two calls, Orleans would only report that the name of the call is not allowed.
                sessions.CodecProvider.GetCodec(types.State);
                sessions.CodecProvider.GetCodec(types.Result);
            }

            var arguments = methodOrClass is StateMethod method
                ? method.Parameters.Where(parameter => !parameter.IsContext).Select(parameter => parameter.Type)
                : [(Type)methodOrClass];
            var bytes = CreateWriter().Describe(types.State, types.Result, arguments).Encode();
            return new(bytes, OperationLayout.HashOf(bytes));
        }
        catch (CodecNotFoundException) when (methodOrClass is Type)
        {
            // The call reports a missing serializer when it needs one.
            return null;
        }
    }
}
