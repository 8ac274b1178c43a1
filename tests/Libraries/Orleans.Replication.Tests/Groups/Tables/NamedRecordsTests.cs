using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Groups.Tables;

/// <summary>
/// A table names each stored record that its command then replaces or deletes, so that the leader can prefetch it.
/// </summary>
public sealed class NamedRecordsTests : IDisposable
{
    private static readonly byte[] Dictionary = CollectionKeys.OfDictionary(CommandSamples.Grain, "d");

    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();

    private CollectionsTable Collections => new(new(_services), new());

    public void Dispose() => _services.Dispose();

    [Theory]
    [InlineData(DirectoryStateTable.TableName)]
    [InlineData(TransactionStateTable.TableName)]
    public void Providers_name_their_records(string table) =>
        AssertNamed(CommandSamples.Table(table), CommandSamples.All.Where(command => command.Table == table));

    [Theory]
    [InlineData(-1)]
    [InlineData(1000)]
    public void A_dictionary_names_its_items_and_their_expiries(long timeToLive) => AssertNamed(
        Collections, Change(Dictionary, Set(timeToLive)), Change(Dictionary, Set(timeToLive)), Change(Dictionary, Remove()));

    [Fact]
    public void A_log_names_its_head()
    {
        var log = CollectionKeys.OfLog(CommandSamples.Grain, "l");
        AssertNamed(Collections, Change(log, OffsetLog.Append([new byte[1], new byte[1]], null)), Change(log, OffsetLog.Trim(1)));
    }

    [Fact]
    public void A_transaction_names_its_conditions_and_steps()
    {
        var model = new TableModel(Collections);
        model.Run(Change(Dictionary, Set(-1)));
        var (read, cleared) = (StateKey.Encode(CommandSamples.Grain, "a"), StateKey.Encode(CommandSamples.Grain, "b"));
        var payload = StateCommand.Begin(StateCommandKind.TransactWithCollections, []);
        new TransactionBody(
            [new(read, 0), new((byte[])[.. Dictionary, 1], null)],
            [new(StateCommandKind.Clear, cleared, default), new(StateCommandKind.Collection, Dictionary, Remove().ToArray())]).Write(payload);
        var named = new Named(model);

        new StatesTable(new(_services)).NameRecords([], payload.ToArray(), named);

        Assert.Equal([Convert.ToHexString(read), Convert.ToHexString(cleared)], named.Keys);
        Assert.Equal(model.Dump().Select(record => record.Key).ToHashSet(), named.Others[ICollectionsTable.TableName].Keys);
    }

    private static FieldWriter Set(long timeToLive) => CollectionClient.Begin(CollectionRequest.Set)
        .Text("byte").Int64(timeToLive).Int64(-1).Count(2).Bytes([1]).Bytes([7]).Bytes([2]).Bytes([8]);

    private static FieldWriter Remove() => CollectionClient.Begin(CollectionRequest.Remove).Text("byte").Int64(-1).Bytes([2]);

    private static Command Change(byte[] header, FieldWriter change) =>
        new(ICollectionsTable.TableName, header, StateCommand.Begin(StateCommandKind.Collection, []).Rest(change.ToArray()).ToArray());

    private static void AssertNamed(IReplicatedTable table, params IEnumerable<Command> commands)
    {
        var (model, others) = (new TableModel(table), 0);
        foreach (var command in commands)
        {
            var (named, before) = (new Named(model), model.Dump().ToList());
            ((IPrefetchedTable)table).NameRecords(command.Key.Span, command.Payload, named);
            Assert.Equal(CommandStatus.Ok, model.Run(command).Status);
            var changed = before.Except(model.Dump()).Select(record => record.Key).ToHashSet();
            changed.Remove(Convert.ToHexString(command.Key.Span));
            Assert.Subset(named.Keys, changed);
            others += changed.Count;
        }

        Assert.NotEqual(0, others);
    }

    private sealed class Named(TableModel model) : INeededRecords
    {
        public HashSet<string> Keys { get; } = [];

        public Dictionary<string, Named> Others { get; } = [];

        public void Add(ReadOnlySpan<byte> key) => Keys.Add(Convert.ToHexString(key));

        public INeededRecords Of(string table) => Others[table] = new(model);

        public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
        {
            Add(key);
            return model.TryGet(key, out record);
        }

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) => [];

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(
            ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => [];
    }
}
