using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Providers.Example;

internal sealed class TallyTable() : ProviderTable<long>(TableName), IRemoteTable
{
    public const string TableName = "tallies";

    public static void Register(IServiceCollection services) => GroupTables.Register(services, (_, _) => new TallyTable());

    protected override long Decode(ref FieldReader payload) => payload.Int64();

    protected override bool Validate(in long amount, FieldReader key) => amount > 0 && key.Text().Length > 0 && key.IsEnd;

    // Runs on the leader. The log carries the changed record to the other silos.
    protected override CommandOutcome Apply(in long amount, in CommandContext context, IStateTransaction state)
    {
        var before = state.TryGet(context.Key, out var record) ? FieldReader.Record(record.Value).Int64() : 0;
        var sum = FieldWriter.Record().Int64(checked(before + amount)).ToArray();
        state.Put(context.Key, sum);
        return CommandOutcome.Ok(sum);
    }
}

internal sealed class Tallies([FromKeyedServices(ReplicationGroups.Default)] IGroupClient group)
{
    public async Task<long> AddAsync(string name, long amount, CancellationToken cancellationToken)
    {
        var key = FieldWriter.Key().Text(name).ToKey();
        var command = new Command(TallyTable.TableName, key, FieldWriter.Record().Int64(amount).ToArray());
        var result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        return FieldReader.Record(result.Payload).Int64();
    }
}

internal static class TalliesHosting
{
    public static ISiloBuilder AddRaftTallies(this ISiloBuilder silo) =>
        silo.ConfigureServices(services => services.AddSingleton<Tallies>());
}
