using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>
/// The dictionaries and logs of grains, with one record for each item (<see cref="CollectionKeys"/>). It belongs to the same name in the
/// catalog as the table of states, whose transactions change it too.
/// </summary>
/// <param name="operations">Reads the operations of the application.</param>
/// <param name="feed">Receives the key of each changed header, when the change can be read.</param>
internal sealed class CollectionsTable(OperationRunner operations, JournalFeed feed)
    : ProviderTable<StateCommand>(ICollectionsTable.TableName), ICollectionsTable, IWatchedTable, IRemoteTable,
    IPipelinedTable, ISpaceUser
{
    private readonly CollectionChanges _changes = new(operations);
    private readonly StateHistory _history = new();
    private readonly HashSet<byte[]> _unreported = new(ByteKeyComparer.Instance);

    /// <summary>The collections that have space to free, now or later.</summary>
    public DueCollections Due { get; } = new();

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) => GroupTables.Register(services, (provider, group) =>
        new CollectionsTable(provider.GetRequiredService<OperationRunner>(), provider.GetRequiredService<GroupTables>().FeedOf(group)));

    public ReadOnlyMemory<byte> Answer(in CollectionQuery query, in QueriedState state) => CollectionQueries.Answer(query, state, _history);

    public override string Describe(in Command command) => $"change of {StateKey.Describe(command.Key.Span)}";

    public override void Changed(in RecordChange change)
    {
        var key = change.Key;
        if (CollectionKeys.KindAt(key) is not (> 0 and var at))
            return;
        if (key[at] == CollectionKeys.DictionaryItems)
        {
            if (StoredDictionary.IsItem(key[(at + 1)..]) && !change.Note.Span.SequenceEqual(CollectionChanges.GarbageNote))
                _history.Add(change, [.. key[..at], CollectionKeys.DictionaryHeader], key[(at + 1)..].ToArray());
        }
        else if (CollectionKeys.IsHeader(key))
        {
            if (key[at] == CollectionKeys.DictionaryHeader)
                _history.Add(change);
            var header = key.ToArray();
            _unreported.Add(header);
            Due.Set(header, change.Value is { } value ? DueCollections.Of(value.Whole().Span) : SweepTime.Never);
        }
    }

    /// <summary>The table of journals tells all subscribers of the feed that the state was replaced.</summary>
    public override void Reset()
    {
        _history.Reset();
        Due.Reset();
    }

    public void Skip(VersionGaps gaps) => _history.Gaps = gaps;

    /// <remarks>Rewinds replace one small item. A delivery waits for it, and only deliveries free the space of events.</remarks>
    public override bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) =>
        QueueKeys.IsOfRewinds(key) || base.RunsOnFullDisk(key, payload);

    public override void Applied(long lastCommand)
    {
        _history.Publish(lastCommand);
        if (_unreported.Count == 0)
            return;
        foreach (var header in _unreported)
            feed.Changed(header, lastCommand);
        _unreported.Clear();
    }

    public override void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed) =>
        CollectionChanges.NameRecords(key, StateCommand.Parse(payload).Body, needed);

    protected override StateCommand Decode(ref FieldReader payload) => StateCommand.Decode(ref payload);

    protected override bool Validate(in StateCommand command, FieldReader key) => command.Kind == StateCommandKind.Collection;

    protected override CommandOutcome Apply(in StateCommand command, in CommandContext context, IStateTransaction state)
    {
        var outcome = _changes.Run(context.Key, command.Body, OperationRunner.PlaceOf(context.Key, context), state);
        return outcome.Note.IsEmpty ? outcome with { Note = command.Origin.ToArray() } : outcome;
    }

    protected override bool RunsOnFullDisk(in StateCommand command) => _changes.FreesSpace(command.Body);
}
