using System.Net;
using System.Text.Json;
using CsCheck;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>The replicated side alone; the contract of the table is tested through the provider, on a real group.</summary>
public sealed class MembershipStateTableTests
{
    private static readonly MembershipKeys Keys = new("cluster");
    private static readonly SiloAddress Silo = SiloAddress.New(IPAddress.Loopback, 11111, 1);
    private readonly TableModel _model = new(new MembershipStateTable());

    [Fact]
    public void Every_field_of_a_row_is_read_back() => MembershipGen.Entry.Sample(entry =>
    {
        // Lone surrogates are no text; UTF-8 replaces them.
        if (new[] { entry.HostName, entry.SiloName, entry.RoleName }.Any(s => s is not null && s.Any(char.IsSurrogate)))
            return;
        var model = new TableModel(new MembershipStateTable());
        Assert.Equal(CommandStatus.Ok, Run(model, new MembershipCommand.Write("cluster", entry, 0, 1, string.Empty), 0).Status);
        Assert.Equal(Text(entry), Text(MembershipStateTable.ReadRow(Keys, entry.SiloAddress, model)!.Value.Entry));
    });

    [Fact]
    public void A_missing_list_of_suspects_differs_from_an_empty_one()
    {
        var entry = new MembershipEntry { SiloAddress = Silo };
        Assert.Null(MembershipRow.Decode(MembershipRow.Encode(entry)).SuspectTimes);
        entry.SuspectTimes = [];
        Assert.Empty(MembershipRow.Decode(MembershipRow.Encode(entry)).SuspectTimes!);
    }

    [Fact]
    public void Times_are_returned_in_UTC()
    {
        var local = DateTime.Now;
        var entry = MembershipRow.Decode(MembershipRow.Encode(new() { SiloAddress = Silo, StartTime = local }));
        Assert.Equal(DateTimeKind.Utc, entry.StartTime.Kind);
        Assert.Equal(local.ToUniversalTime(), entry.StartTime);
    }

    [Fact]
    public void A_heartbeat_is_small() => Assert.InRange(new MembershipCommand.Heartbeat("cluster", Silo, DateTime.UtcNow).Encode().Length, 1, 64);

    [Fact]
    public void A_heartbeat_changes_neither_the_row_nor_the_version()
    {
        Assert.Equal(CommandStatus.Ok, Insert(0).Status);
        var before = (Version(Keys.Row(Silo)), Version(Keys.Version));
        Assert.Equal(CommandStatus.Ok, Beat(DateTime.UnixEpoch).Status);
        Assert.Equal(before, (Version(Keys.Row(Silo)), Version(Keys.Version)));
        Assert.Equal(DateTime.UnixEpoch, MembershipStateTable.ReadRow(Keys, Silo, _model)!.Value.Entry.IAmAliveTime);
    }

    [Fact]
    public void A_heartbeat_of_an_unknown_silo_changes_nothing()
    {
        Assert.Equal(CommandStatus.Ok, Beat(DateTime.UnixEpoch).Status);
        Assert.Empty(_model.Dump());
    }

    [Fact]
    public void Clusters_with_different_ids_have_separate_tables()
    {
        Assert.Equal(CommandStatus.Ok, Insert(0).Status);
        Assert.Equal(CommandStatus.Ok, Insert(0, "clust").Status);
        Run(_model, new MembershipCommand.RemoveAll("clust"), null);
        Assert.Equal(CommandStatus.Rejected, Insert(Version(Keys.Version)).Status);
        Assert.Equal(CommandStatus.Ok, Insert(0, "clust").Status);
    }

    private static CommandResult Run(TableModel model, MembershipCommand change, long? expectedVersion) =>
        model.Run(new Command(MembershipStateTable.TableName, new MembershipKeys(change.Cluster).Version, change.Encode(), expectedVersion));

    private static string Text(MembershipEntry entry) => JsonSerializer.Serialize(new
    {
        Silo = entry.SiloAddress.ToParsableString(),
        entry.Status,
        Suspects = entry.SuspectTimes?.Select(s => new { Silo = s.Item1.ToParsableString(), Time = s.Item2 }),
        entry.ProxyPort,
        entry.HostName,
        entry.SiloName,
        entry.RoleName,
        entry.UpdateZone,
        entry.FaultZone,
        entry.StartTime,
        entry.IAmAliveTime,
    });

    private CommandResult Insert(long expectedVersion, string cluster = "cluster") =>
        Run(_model, new MembershipCommand.Write(cluster, new() { SiloAddress = Silo }, 0, 1, string.Empty), expectedVersion);

    private CommandResult Beat(DateTime time) =>
        _model.Run(new Command(MembershipStateTable.TableName, Keys.Heartbeat(Silo), new MembershipCommand.Heartbeat("cluster", Silo, time).Encode()));

    private long Version(byte[] key) => _model.TryGet(key, out var record) ? record.Version : 0;
}
