using System.Collections.Concurrent;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Methods;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Builds;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.States;

/// <summary>Encodes operations on states and dictionaries, and decodes their results, on the caller. Thread-safe.</summary>
/// <param name="strictness">Null in memory, where the caller and the leader have the same build.</param>
internal sealed class OperationSender(Serializer serializer, BuildCheck builds, Strictness? strictness)
{
    private readonly Serializer<object> _operations = serializer.GetSerializer<object>();
    private readonly ConcurrentDictionary<Type, bool> _allowsLoss = [];

    /// <summary>Serializes an operation, and requests the <see cref="BuildCheck"/>.</summary>
    /// <returns>
    /// What to append to these bytes if the leader <see cref="Rejection.AsksForLayout">asks for the layout</see>.
    /// </returns>
    /// <exception cref="ArgumentException">Its objects are nested too deeply.</exception>
    public byte[] Write<TState, TResult>(object operation, FieldWriter destination, ReadOnlySpan<byte> key)
    {
        try
        {
            var layout = builds.LayoutOf(operation, new(typeof(TState), typeof(TResult)));
            Nesting.Serialize(_operations, operation, destination, "An operation on", key);
            if (layout is not null)
                BuildCheck.Request(layout, MayLose(operation), destination);
            return layout?.Bytes ?? [];
        }
        catch (Exception error) when (operation is IMethodCall && MissingSerializer.IsCauseOf(error))
        {
            throw MissingSerializer.ToError(error);
        }
    }

    /// <summary>Deserializes the result of an operation that has taken effect. Logs a loss that the leader reports.</summary>
    public TResult Read<TResult>(object operation, ReadOnlyMemory<byte> answer)
    {
        if (LossCheck.ReportIn(answer.Span) is { } loss)
            Warn(operation.GetType(), loss);
        return BinaryDecoder.Decode<TResult>(serializer.SessionPool, answer)!;
    }

    private bool MayLose(object operation) => operation is not IMethodCall && (strictness?.IsStrict != true
        || _allowsLoss.GetOrAdd(operation.GetType(), static type => type.IsDefined(typeof(AllowLostMembersAttribute), inherit: true)));

    private void Warn(Type operation, string loss) => strictness?.Warn((operation, loss), () =>
        $"The operation {operation} has run on a leader with another build, and may have lost a "
        + $"value. {loss} Finish the rollout "
        + "before you use a new member. To remove a member, mark it [Obsolete] one release earlier.");
}
