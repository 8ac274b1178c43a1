using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Serialization.States;

/// <summary>Converts recorded changes to the types that watchers receive.</summary>
internal static class ChangeReader
{
    /// <summary>Converts a change for a watch of the group.</summary>
    /// <exception cref="UnreadableStateException">The change has a format that this silo does not know.</exception>
    public static GroupChange ToGroupChange(string group, in RecordedChange change)
    {
        var (grain, stateName) = ReadKey(change);
        return new GroupChange
        {
            Group = group,
            Grain = grain,
            StateName = stateName,
            Kind = change.Kind,
            Version = change.Version,
            Timestamp = change.Timestamp,
            Origin = OriginFormat.Decode(change.Origin.Span),
            State = change.State.IsEmpty ? default : StateFormat.Body(change.State).Whole(),
        };
    }

    /// <summary>Returns the grain and the state name of a change.</summary>
    /// <exception cref="UnreadableStateException">The key has a format that this silo does not know.</exception>
    public static (GrainId Grain, string StateName) ReadKey(in RecordedChange change) => StateKey.Decode(change.Key.Span);

    /// <summary>Converts a change for a watch of its state.</summary>
    /// <exception cref="UnreadableStateException">The state cannot be read as a <typeparamref name="TState"/>.</exception>
    public static StateChange<TState> ToStateChange<TState>(GroupChange change, StateSerializer<TState> states) => new(
        change.Kind,
        change.State.IsEmpty ? states.CreateInitial()
            : states.DeserializeBody(new(change.State), RecordedTypes.KeyOf((change.Grain, change.StateName))),
        change.Version,
        change.Timestamp,
        change.Origin);

    /// <summary>Converts a change for a watch of its state.</summary>
    /// <exception cref="UnreadableStateException">The state cannot be read as a <typeparamref name="TState"/>.</exception>
    public static StateChange<TState> ToStateChange<TState>(
        in RecordedChange change, ReadOnlyMemory<byte> key, StateSerializer<TState> states) => new(
        change.Kind,
        change.State.IsEmpty ? states.CreateInitial() : states.Read(key.Span, change.Version, change.State),
        change.Version,
        change.Timestamp,
        OriginFormat.Decode(change.Origin.Span));

    /// <summary>Converts changes for a watch of one state.</summary>
    /// <exception cref="ReplicationConfigurationException">The state cannot be read as a <typeparamref name="TState"/>.</exception>
    public static IAsyncEnumerable<StateChange<TState>> ToStateChangesAsync<TState>(
        IAsyncEnumerable<IReadOnlyList<RecordedChange>> changes, byte[] key, StateSerializer<TState> states, CancellationToken cancellationToken) =>
        ConvertAsync(changes, change => ToStateChange(change, key, states), cancellationToken);

    /// <summary>Converts changes for a watch of the group.</summary>
    /// <exception cref="ReplicationConfigurationException">A change has a format that this version does not know.</exception>
    public static IAsyncEnumerable<GroupChange> ToGroupChangesAsync(
        IAsyncEnumerable<IReadOnlyList<RecordedChange>> changes, string group, CancellationToken cancellationToken) =>
        ConvertAsync(changes, change => ToGroupChange(group, change), cancellationToken);

    /// <inheritdoc cref="IReplicationGroup.Read"/>
    public static StateChange<TState> Read<TState>(GroupChange change, IServiceProvider services)
    {
        ArgumentNullException.ThrowIfNull(change);
        try
        {
            return ToStateChange(change, services.GetRequiredService<StateSerializer<TState>>());
        }
        catch (UnreadableStateException error)
        {
            throw new ReplicationConfigurationException(error.Message, error.InnerException);
        }
    }

    private static async IAsyncEnumerable<TChange> ConvertAsync<TChange>(
        IAsyncEnumerable<IReadOnlyList<RecordedChange>> changes, Func<RecordedChange, TChange> convert, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var several in changes.WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            foreach (var change in several)
            {
                var converted = Convert(change, convert);
                cancellationToken.ThrowIfCancellationRequested();
                yield return converted;
            }
        }
    }

    private static TChange Convert<TChange>(in RecordedChange change, Func<RecordedChange, TChange> convert)
    {
        try
        {
            return convert(change);
        }
        catch (UnreadableStateException error)
        {
            throw new ReplicationConfigurationException(error.Message, error.InnerException);
        }
    }
}
