using System.Collections.Concurrent;
using System.Reflection;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>Converts between a state and the id of its stream.</summary>
internal static class StateStreams
{
    private const byte Separator = (byte)'/';

    /// <summary>Returns the id of a state's stream.</summary>
    public static StreamId IdOf(GrainId grain, string stateName) =>
        StreamId.Create(Encoding.UTF8.GetBytes($"{Uri.EscapeDataString(grain.Type.ToString()!)}/{stateName}"), grain.Key.AsSpan());

    /// <summary>Returns the state of a stream.</summary>
    /// <returns>False if the stream does not belong to a state.</returns>
    public static bool TryGetState(StreamId stream, out GrainId grain, out string stateName)
    {
        (grain, stateName) = (default, string.Empty);
        var name = stream.Namespace.Span;
        var end = name.IndexOf(Separator);
        if (end <= 0 || end == name.Length - 1)
            return false;
        grain = new GrainId(GrainType.Create(Uri.UnescapeDataString(Encoding.UTF8.GetString(name[..end]))), new IdSpan(stream.Key.ToArray()));
        stateName = Encoding.UTF8.GetString(name[(end + 1)..]);
        return true;
    }
}

/// <summary>The changes of one state, as a stream.</summary>
internal sealed class StateStream(StreamId id, byte[] key, RaftGroup group, StateHistory history, IServiceProvider services)
{
    /// <summary>Returns the changes after a version.</summary>
    /// <exception cref="RaftException">The replica is out of service.</exception>
    public IReadOnlyList<RecordedChange> Read(long after) => HistoryReader.Read(history, group.GetReader(IStatesTable.TableName), key, after);

    public StateChangeBatch ToBatch(in RecordedChange change, Recipient recipient) =>
        new(id, ChangeReader.ToGroupChange(group.Name, change with { Key = key }), recipient, services);
}

/// <summary>One change, as sent to a subscriber. Only the subscriber knows the type of the state.</summary>
[GenerateSerializer, Immutable, SerializationCallbacks(typeof(OnDeserializedCallbacks))]
[Alias("Orleans.Replication.StateChangeBatch")]
internal sealed class StateChangeBatch(StreamId streamId, GroupChange change) : IAddressedBatch, IOnDeserialized
{
    private static readonly MethodInfo ReadMethod = typeof(StateChangeBatch).GetMethod(nameof(Read), BindingFlags.Static | BindingFlags.NonPublic)!;
    private static readonly ConcurrentDictionary<Type, Delegate?> Readers = [];

    [Id(0)]
    private readonly StreamId _streamId = streamId;

    [Id(1)]
    private readonly GroupChange _change = change;

    /// <summary>Earlier releases ignore this member, and get the change once more.</summary>
    [Id(2)]
    private bool _isSkipped;

    [NonSerialized]
    private IServiceProvider? _services;

    [NonSerialized]
    private readonly Recipient? _recipient;

    public StateChangeBatch(StreamId streamId, GroupChange change, Recipient recipient, IServiceProvider services)
        : this(streamId, change) => (_recipient, _services) = (recipient, services);

    public GroupChange Change => _change;

    /// <inheritdoc/>
    public long Position => _change.Version;

    /// <inheritdoc/>
    public Recipient? Recipient => _recipient;

    /// <inheritdoc/>
    public StreamId StreamId => _streamId;

    /// <inheritdoc/>
    public StreamSequenceToken SequenceToken => new EventSequenceTokenV2(_change.Version);

    /// <inheritdoc/>
    /// <exception cref="ReplicationConfigurationException">The type of the subscription is not <see cref="StateChange{TState}"/>, or has another state type.</exception>
    public IEnumerable<Tuple<T, StreamSequenceToken>> GetEvents<T>()
    {
        if (_isSkipped)
            return [];
        if (Readers.GetOrAdd(typeof(T), FindReader) is not Func<GroupChange, IServiceProvider, T> read)
        {
            throw new ReplicationConfigurationException(
                $"The stream of state '{_change.StateName}' of {_change.Grain} does not contain events of type {typeof(T)}. Subscribe with GetStream(state), or with the type StateChange<TState>.");
        }

        try
        {
            return [Tuple.Create(read(_change, _services!), SequenceToken)];
        }
        catch (UnreadableStateException error)
        {
            throw new ReplicationConfigurationException(error.Message, error.InnerException);
        }
    }

    /// <inheritdoc/>
    public bool ImportRequestContext() => false;

    /// <inheritdoc/>
    public void SkipEvents() => _isSkipped = true;

    void IOnDeserialized.OnDeserialized(DeserializationContext context) => _services = context.ServiceProvider;

    private static Delegate? FindReader(Type type) => type.IsGenericType && type.GetGenericTypeDefinition() == typeof(StateChange<>)
        ? ReadMethod.MakeGenericMethod(type.GetGenericArguments()).CreateDelegate(typeof(Func<,,>).MakeGenericType(typeof(GroupChange), typeof(IServiceProvider), type))
        : null;

    private static StateChange<TState> Read<TState>(GroupChange change, IServiceProvider services) =>
        ChangeReader.ToStateChange(change, ActivatorUtilities.GetServiceOrCreateInstance<StateSerializer<TState>>(services));
}
