using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Kinds.Labels;

/// <summary>A kind that the product does not know: a text for each grain. This folder is all that it needs.</summary>
internal sealed class LabelKind() : RecordLayout("labels", "labels")
{
    /// <summary>The one line. A kind of the product has it in <c>BuiltInKinds</c>.</summary>
    [ModuleInitializer]
    public static void Register() => DataKinds.Add(new LabelKind());

    public override void AddTo(IServiceCollection services) => GroupTables.Register(services, (_, _) => new LabelTable());

    public override bool IsKeptByGrain(EntryId entry) => false;
}

internal sealed class LabelTable : IReplicatedTable, IRemoteTable
{
    public string Name => "labels";

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }
}

/// <summary>The provider of the labels.</summary>
internal sealed class LabelSample() : KindSample("labels/own")
{
    public override void AddProvider(IServiceCollection services) =>
        ProviderClaim.Add<object>(services, "labels", "own", _ => ReplicationGroups.Default);

    public override async Task AddAsync(DataSilo silo, string key, string digit)
    {
        var record = FieldWriter.Record().Rest(Encoding.UTF8.GetBytes(await ReadAsync(silo, key) + digit)).ToArray();
        await GroupOf(silo, key).ProposeAsync(new("labels", KeyOf(key), record), CancellationToken.None);
    }

    public override async Task<string> ReadAsync(DataSilo silo, string key) =>
        await GroupOf(silo, key).FindAsync("labels", KeyOf(key), CancellationToken.None) is { } record
            ? Encoding.UTF8.GetString(FieldReader.Record(record.Value).Rest().Span)
            : "";

    private static byte[] KeyOf(string key) => FieldWriter.Key().Text("own").Grain(Owner(key)).Text("label").ToKey();

    private static IGroupClient GroupOf(DataSilo silo, string key) =>
        silo.Get<DataRoutes>().Of("labels", "own", ReplicationGroups.Default).For(Owner(key));
}
