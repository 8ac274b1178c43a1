using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Jobs;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>
/// Stores the rules of expiry of each member in the group <c>default</c>, so that they count while it is down. Otherwise a
/// silo that has stopped a wrong rule would let it resume by its own restart. The leader deletes the records of removed members.
/// </summary>
/// <remarks>A member without rules has a record only while another one has a rule. So other clusters write nothing.</remarks>
internal sealed partial class MemberRules(
    IReplicationHost host, DeclaredRules own, IOptions<RaftReplicationOptions> options, LifecycleLoops loops,
    [SiloClock] TimeProvider time, ILoggerFactory loggers) : ILifecycleParticipant<ISiloLifecycle>, IJobSource
{
    private static readonly TimeSpan RecordInterval = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    public string Name => "rules of removed members";

    public TimeSpan Interval => TimeSpan.FromSeconds(30);

    private RaftGroup Cluster => host.GetGroup(ReplicationGroups.Default);

    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, "record of the rules of expiry", ReplicationStages.Accepted, RunAsync);

    /// <summary>Returns the records of the current members, from the local replica.</summary>
    public List<(string PeerId, Dictionary<string, TimeSpan> Periods)> Read() =>
        [.. ReadAll().Where(member => Cluster.IsMember(member.PeerId))];

    public IEnumerable<LeaderJob> FindDue(LedGroup led) =>
        from member in led.Group.Name == ReplicationGroups.Default && led.Group.LedMembers is not null ? ReadAll() : []
        where !led.Group.IsMember(member.PeerId)
        select new LeaderJob(
            $"The removal of the rules of the former member {member.PeerId}",
            run => run.Client.ProposeAsync(MemberRulesTable.Remove(member.PeerId), run.Ended).AsTask());

    private List<(string PeerId, Dictionary<string, TimeSpan> Periods)> ReadAll() =>
        MemberRulesTable.ReadAll(Cluster.GetReader(MemberRulesTable.TableName));

    private async Task RunAsync(CancellationToken stopping)
    {
        foreach (var rule in own.Expiries)
            LogPeriod(rule.State.Source, rule.Period);
        for (; ; await Task.Delay(RecordInterval, time, stopping).ConfigureAwait(false))
        {
            try
            {
                if (FindChange() is { } change)
                    await Cluster.ProposeAsync(change, stopping).ConfigureAwait(false);
            }
            catch (Exception error) when (JobRun.MayPass(error))
            {
                LogNotRecorded(error);
            }
        }
    }

    /// <summary>Returns the command that corrects the record of this silo; null if it is right.</summary>
    private Command? FindChange()
    {
        if (!Cluster.IsServing || !Cluster.IsMember(host.PeerId))
            return null;
        var all = Read();
        var stored = all.Find(member => member.PeerId == host.PeerId).Periods;
        var isAlone = all.TrueForAll(member => member.PeerId == host.PeerId || member.Periods.Count == 0);

        // No rule may wait for such a standby.
        if (options.Value.StaysOutOfOrleans || (own.Expiries.Length == 0 && isAlone))
            return stored is null ? null : MemberRulesTable.Remove(host.PeerId);
        return stored?.Count == own.Expiries.Length && own.Expiries.All(rule => stored.GetValueOrDefault(rule.Id) == rule.Period)
            ? null
            : MemberRulesTable.Write(host.PeerId, own.Expiries);
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Each {State} is declared to expire {Period} after its last write.")]
    private partial void LogPeriod(Data.StateSource state, TimeSpan period);

    [LoggerMessage(Level = LogLevel.Debug, Message = "This silo's rules of expiry could not be recorded. Trying again.")]
    private partial void LogNotRecorded(Exception exception);
}

/// <summary>
/// The records of <see cref="MemberRules"/>, by peer id. A command is the new record, <c>format | count | (rule | period)*</c>,
/// or only the format for a deletion.
/// </summary>
internal sealed class MemberRulesTable() : ProviderTable<Dictionary<string, TimeSpan>?>(TableName)
{
    public const string TableName = "member-rules";

    public override bool DescribesCluster => true;

    public static Command Write(string peerId, DeclaredExpiry[] rules)
    {
        var writer = FieldWriter.Record().Count(rules.Length);
        foreach (var rule in rules)
            writer.Text(rule.Id).Int64(rule.Period.Ticks);
        return new(TableName, FieldWriter.Key().Text(peerId).ToKey(), writer.ToArray());
    }

    public static Command Remove(string peerId) =>
        new(TableName, FieldWriter.Key().Text(peerId).ToKey(), new[] { FieldWriter.Format });

    public static List<(string PeerId, Dictionary<string, TimeSpan> Periods)> ReadAll(IStateReader table)
    {
        List<(string, Dictionary<string, TimeSpan>)> all = [];
        foreach (var (key, record) in table.Scan(default))
        {
            var reader = FieldReader.Record(record.Value);
            all.Add((FieldReader.Key(key.Span).Text(), ReadPeriods(ref reader)));
        }

        return all;
    }

    protected override Dictionary<string, TimeSpan>? Decode(ref FieldReader payload) =>
        payload.IsEnd ? null : ReadPeriods(ref payload);

    protected override bool Validate(in Dictionary<string, TimeSpan>? command, FieldReader key) =>
        key.Text().Length > 0 && key.IsEnd;

    /// <remarks>An operator must be able to stop a rule then too.</remarks>
    protected override bool RunsOnFullDisk(in Dictionary<string, TimeSpan>? command) => true;

    protected override CommandOutcome Apply(
        in Dictionary<string, TimeSpan>? command, in CommandContext context, IStateTransaction state)
    {
        if (command is null)
            state.Delete(context.Key);
        else
            state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    private static Dictionary<string, TimeSpan> ReadPeriods(ref FieldReader reader)
    {
        Dictionary<string, TimeSpan> periods = [];
        for (var left = reader.Count(); left > 0; left--)
            periods[reader.Text()] = new(reader.Int64());
        return periods;
    }
}
