using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>The progress of each move from or to another store, by its name. Only the group <c>default</c> has records.</summary>
internal sealed class MigrationTable() : ProviderTable<StoreProgress>(TableName), IRemoteTable
{
    public const string TableName = "store-moves";

    public static void Register(IServiceCollection services) => GroupTables.Register(services, (_, _) => new MigrationTable());

    /// <summary>Reads the progress of a move, linearizably. It is empty before the first change.</summary>
    public static async Task<StoreProgress> ReadAsync(DataRoutes routes, string name, CancellationToken cancellationToken) =>
        (await FindAsync(routes, name, cancellationToken).ConfigureAwait(false)).Progress;

    /// <summary>Reads the progress of a move from a replica or a backup.</summary>
    public static StoreProgress Read(IStateReader table, string name) =>
        table.TryGet(KeyOf(name), out var record) ? Parse(record) : new();

    /// <summary>Changes the progress of a move atomically, and returns it. <paramref name="change"/> may run several times.</summary>
    public static async Task<StoreProgress> ChangeAsync(
        DataRoutes routes, string name, Action<StoreProgress> change, CancellationToken cancellationToken)
    {
        while (true)
        {
            var (before, version) = await FindAsync(routes, name, cancellationToken).ConfigureAwait(false);
            var after = before.Clone();
            change(after);
            if (after.Equals(before))
                return after;
            var command = new Command(TableName, KeyOf(name), FieldWriter.Record().Rest(after.ToByteArray()).ToArray(), version);
            var result = await routes.ClientOf(ReplicationGroups.Default).ProposeAsync(command, cancellationToken).ConfigureAwait(false);
            if (result.Status == CommandStatus.Ok)
                return after;
        }
    }

    protected override StoreProgress Decode(ref FieldReader payload) => StoreProgress.Parser.ParseFrom(payload.Rest().Span);

    protected override bool Validate(in StoreProgress command, FieldReader key) => key.Text().Length > 0 && key.IsEnd;

    protected override CommandOutcome Apply(in StoreProgress command, in CommandContext context, IStateTransaction state)
    {
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    /// <remarks>The record reports that a full disk has stopped the move.</remarks>
    protected override bool RunsOnFullDisk(in StoreProgress command) => true;

    private static byte[] KeyOf(string name) => FieldWriter.Key().Text(name).ToKey();

    private static StoreProgress Parse(StateRecord record) =>
        StoreProgress.Parser.ParseFrom(FieldReader.Record(record.Value).Rest().Span);

    private static async Task<(StoreProgress Progress, long Version)> FindAsync(
        DataRoutes routes, string name, CancellationToken cancellationToken) =>
        await routes.ClientOf(ReplicationGroups.Default).FindAsync(TableName, KeyOf(name), cancellationToken).ConfigureAwait(false) is { } found
            ? (Parse(found), found.Version)
            : (new(), 0);
}
