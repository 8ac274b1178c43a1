using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>Stores a <see cref="LeaseRecord"/> for each silo, and runs the <see cref="LeaseKeeper"/> on the leader.</summary>
/// <param name="services">The services of the silo; null outside of one.</param>
internal sealed class LeaseTable(TimeProvider time, IServiceProvider? services = null)
    : ProviderTable<LeaseRequest>(TableName), IRestrictedTable, IUrgentTable, IPipelinedTable
{
    public const string TableName = "activation-leases";

    private const byte LeaseKind = 1;

    /// <summary>The key of every command, and the prefix of every record's key.</summary>
    private static readonly byte[] Prefix = [LeaseKind];

    private readonly long _origin = time.GetTimestamp();

    /// <inheritdoc/>
    public override bool DescribesCluster => true;

    /// <summary>Gives every group this table. Only that of the group <c>default</c> is used.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (provider, _) => new LeaseTable(SiloTime.Of(provider), provider));

    /// <summary>Encodes a request.</summary>
    public static Command ToCommand(LeaseRequest request)
    {
        var writer = FieldWriter.Record().Silo(request.Silo).Byte((byte)request.Wish).Int64(request.Number).Int64(request.Length.Ticks);
        writer.Int64(request.Seen).Count(request.Dead.Count);
        foreach (var silo in request.Dead)
            writer.Silo(silo);
        return new(TableName, Prefix, writer.ToArray());
    }

    /// <summary>Decodes the result of a command.</summary>
    public static LeaseAnswer ToAnswer(ReadOnlyMemory<byte> payload)
    {
        var reader = FieldReader.Record(payload);
        var (isGranted, nextEnd, records) = (reader.Byte() != 0, new TimeSpan(reader.Int64()), new LeaseRecord[reader.Count()]);
        for (var i = 0; i < records.Length; i++)
            records[i] = Read(ref reader);
        return new(isGranted, nextEnd, records);
    }

    /// <inheritdoc/>
    /// <remarks>A silo asks for its own lease, and bars dead silos. Those without a replica cannot be told apart.</remarks>
    public async ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken)
    {
        var request = Read(command.Key.Span, command.Payload);
        if (services?.GetService<ISiloStatusOracle>() is not { } silos)
            return null;
        if (request.Silo.Equals(silos.SiloAddress) || services.GetService<ISiloPeers>()?.Identify([request.Silo])?.Contains(null) == false)
            return $"change the lease of silo {request.Silo}, which has replicas";
        MembershipTableData? rows = null;
        foreach (var silo in request.Dead.Where(silo => silos.GetApproximateSiloStatus(silo) == SiloStatus.Active))
        {
            // The caller may know of a death before this silo does.
            rows ??= await services.GetRequiredService<IMembershipTable>().ReadAllAsync(cancellationToken).ConfigureAwait(false);
            if (rows.TryGet(silo)?.Item1.Status == SiloStatus.Active)
                return $"end the lease of silo {silo}, which is active";
        }

        return null;
    }

    /// <inheritdoc/>
    protected override LeaseRequest Decode(ref FieldReader payload)
    {
        var (silo, wish, number, length, seen) =
            (payload.Silo(), (LeaseWish)payload.Byte(), payload.Int64(), payload.Int64(), payload.Int64());
        var dead = new SiloAddress[payload.Count()];
        for (var i = 0; i < dead.Length; i++)
            dead[i] = payload.Silo();
        return new(silo, wish, number, new(length), seen, dead);
    }

    /// <inheritdoc/>
    protected override bool Validate(in LeaseRequest command, FieldReader key) =>
        key.Byte() == LeaseKind && key.IsEnd && Enum.IsDefined(command.Wish) && command.Number >= 0
        && command.Length >= LeaseHolder.MinLength && command.Length <= LeaseHolder.MaxLength;

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in LeaseRequest command, in CommandContext context, IStateTransaction state)
    {
        // The cache does not outlive this silo's leadership.
        if (!context.Cache.TryGetValue(TableName, out var keeper))
            context.Cache[TableName] = keeper = new LeaseKeeper();
        var before = state.Scan(Prefix).Select(row => ToRecord(row.Value.Value)).ToDictionary(record => record.Silo);
        var after = new Dictionary<SiloAddress, LeaseRecord>(before);
        var answer = ((LeaseKeeper)keeper).Run(after, command, context.Index, time.GetElapsedTime(_origin));
        foreach (var silo in before.Keys.Except(after.Keys))
            state.Delete(KeyOf(silo));
        foreach (var record in after.Values.Except(before.Values))
            state.Put(KeyOf(record.Silo), Write(FieldWriter.Record(), record).ToArray());

        var writer = FieldWriter.Record().Byte(ToByte(answer.IsGranted)).Int64(answer.NextEnd.Ticks).Count(answer.Records.Count);
        foreach (var record in answer.Records)
            Write(writer, record);
        return CommandOutcome.Ok(writer.ToArray());
    }

    /// <inheritdoc/>
    /// <remarks>Without a lease, no grain of the directory answers, not even to delete data.</remarks>
    protected override bool RunsOnFullDisk(in LeaseRequest command) => true;

    private static byte[] KeyOf(SiloAddress silo) => FieldWriter.Key().Byte(LeaseKind).Silo(silo).ToKey();

    private static byte ToByte(bool value) => value ? (byte)1 : (byte)0;

    private static FieldWriter Write(FieldWriter writer, LeaseRecord record) => writer
        .Silo(record.Silo).Int64(record.Number).Byte(ToByte(record.HasEnded)).Byte(ToByte(record.IsBarred))
        .Int64(record.Length.Ticks).Int64(record.RenewedAt).Int64(record.ChangedAt);

    private static LeaseRecord Read(ref FieldReader reader) =>
        new(reader.Silo(), reader.Int64(), reader.Byte() != 0, reader.Byte() != 0, new(reader.Int64()), reader.Int64(), reader.Int64());

    private static LeaseRecord ToRecord(ReadOnlyMemory<byte> value)
    {
        var reader = FieldReader.Record(value);
        return Read(ref reader);
    }
}
