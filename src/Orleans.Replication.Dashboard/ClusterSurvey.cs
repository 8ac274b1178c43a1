using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Dashboard;

/// <summary>Asks all silos at once, with a short time limit, and joins their answers. Needs no majority. Calls must not overlap.</summary>
internal sealed class ClusterSurvey(
    IReplicationHost host, ISiloOverview local, ShardBalancer balancer, BackupStatusReader backups,
    UsageCache usage, IOptions<ClusterOptions> cluster, [SiloClock] TimeProvider time, IRuleAdministration rules,
    IStreamAdministration? streams = null)
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(4);

    /// <summary>The last known names, for silos that do not answer.</summary>
    private Dictionary<string, string> _names = [];

    public async Task<ClusterView> GatherAsync()
    {
        var view = new ClusterView(cluster.Value.ClusterId, time.GetUtcNow());
        try
        {
            return await GatherAsync(view).ConfigureAwait(false);
        }
        catch (ReplicationUnavailableException)
        {
            return view with
            {
                Alarms = [RaisedAlarm.Of("serving", true, $"{Alarm.Starting} Its log has the reason.")],
            };
        }
    }

    private async Task<ClusterView> GatherAsync(ClusterView view)
    {
        var main = host.GetGroup(ReplicationGroups.Default);
        var status = main.GetStatus();
        using var limit = new CancellationTokenSource(MaxWait, time);
        var placing = DescribeShardsAsync(limit.Token);
        var delivering = streams?.DescribeAsync(CancellationToken.None) ?? Task.FromResult(new StreamsReply());
        var describing = DescribeRulesAsync();
        var ids = status.Members.Select(member => member.Id).Union([host.PeerId]);
        var naming = ids.All(_names.ContainsKey) ? Task.FromResult(_names) : local.FindNamesAsync(CancellationToken.None);
        var answers = await Task.WhenAll(ids.Select(id => AskAsync(id, limit.Token))).ConfigureAwait(false);
        var (shards, shardsProblem) = await placing.ConfigureAwait(false);
        var providers = (await delivering.ConfigureAwait(false)).Providers;
        var declared = await describing.ConfigureAwait(false);
        var streamAlarms = providers.SelectMany(provider => provider.Alarms).Select(text => RaisedAlarm.Of("streams", false, text));
        var recorded = await naming.ConfigureAwait(false);
        _names = (
            from answer in answers
            let name = answer.Overview?.Name is { Length: > 0 } own ? own
                : _names.GetValueOrDefault(answer.Id) ?? recorded.GetValueOrDefault(answer.Id)
            where name is not null
            select (answer.Id, name)).ToDictionary();

        var findings = new Findings(answers, shards);
        var groups = findings.Groups(status.Leader).ToList();
        var members = answers.Select(answer =>
            new ListedSilo { PeerId = answer.Id, Name = NameOf(answer.Id), Build = answer.Overview?.Build, IsSilent = answer.IsSilent });
        return view with
        {
            Self = host.PeerId,
            Version = status.ClusterVersion,
            Silos = [.. answers.Select(answer => findings.Silo(answer, NameOf(answer.Id), AddressOf(answer.Id), IsVoter(answer.Id)))
                .OrderBy(silo => silo.Name, StringComparer.Ordinal)],
            Builds = [.. local.AddSilosWithoutReplicas([.. members]).Select(ShownSilo.Of)],
            Groups = groups,
            Shards = [.. findings.Shards()],
            Writes = [.. findings.Writes()],
            Alarms = [.. findings.Alarms(groups, shardsProblem).Concat(streamAlarms).OrderByDescending(alarm => alarm.IsFailure)],
            Streams = [.. providers.Select(one => new StreamView(one.Name, one.OldestSeconds, one.Skipped, one.AwaitedClasses))],
            Indexes =
            [
                .. from one in WithoutTriggers(declared)
                   let age = one.Size is null ? default(double?) : new TimeSpan(one.Size.AgeTicks).TotalSeconds
                   select new IndexView(one.Name, one.GrainType, one.StateName, one.Phase, one.Size?.Entries, age, one.Problem),
            ],
            Triggers =
            [
                .. from one in declared.Indexes
                   let name = StateTrigger.NameIn(one.Name)
                   where name is not null
                   let since = one.Due?.SinceTicks > 0 ? new DateTimeOffset(one.Due.SinceTicks, TimeSpan.Zero) : default(DateTimeOffset?)
                   select new TriggerView(name, one.GrainType, one.StateName, one.Due?.Count, one.Due?.IsCapped ?? false, since, one.Problem),
            ],
            Feeds =
            [
                .. from one in declared.Feeds
                   select new FeedView(one.Name, one.GrainType, one.StateName, one.Phase, new TimeSpan(one.KeepTicks).TotalSeconds, one.Problem),
            ],
            Expiries =
            [
                .. declared.Expiries.Select(
                    one => new ExpiryView(
                        one.GrainType, one.StateName, new TimeSpan(one.PeriodTicks).TotalSeconds, one.Deleted, one.Kept, one.Problem)),
            ],
            Moves = [.. ReadMoves(main)],
            Usage = usage.Read(canMeasure: status.Leader is not null),
            Backup = ReadBackup(),
        };

        bool IsVoter(string id) => status.Members.Any(member => member.Id == id && member.Role == RaftMemberRole.Voter);
    }

    private static List<IndexStatus> WithoutTriggers(RulesReply declared) =>
        [.. declared.Indexes.Where(one => StateTrigger.NameIn(one.Name) is null)];

    private async Task<RulesReply> DescribeRulesAsync()
    {
        var declared = await rules.AnswerAsync(new(), CancellationToken.None).ConfigureAwait(false);
        await rules.AddSizesAsync(WithoutTriggers(declared), CancellationToken.None).ConfigureAwait(false);
        return declared;
    }

    private string NameOf(string id) => _names.GetValueOrDefault(id, $"…{id[^6..]}");

    private string? AddressOf(string id) => host.GetAddresses(id) is [var address, ..] ? address.Split("/p2p/")[0] : null;

    private static IEnumerable<MoveView> ReadMoves(RaftGroup main) =>
        from entry in CatalogTable.ReadLocal(main).Entries
        where entry.Move is { IsActive: true }
        select new MoveView(entry.Name, entry.Move.From, entry.Move.To, entry.Move.Phase.ToString().ToLowerInvariant());

    private BackupView? ReadBackup() => backups.Read() is not { } status ? null : new(
        status.Last?.Name, status.Last?.Location, TimeSpan.FromTicks(status.AgeTicks).TotalSeconds, status.Last?.Bytes ?? 0, status.Kept,
        status.Running is not null, status.NextTicks == 0 ? null : new DateTimeOffset(status.NextTicks, TimeSpan.Zero),
        status.Point is "" ? null : TimeSpan.FromTicks(status.PointAgeTicks).TotalSeconds, status.HasPointAgeTicks);

    private async Task<(IReadOnlyList<ShardStatus> Shards, string? Problem)> DescribeShardsAsync(CancellationToken limit)
    {
        try
        {
            return ((await balancer.DescribeAsync(limit).WaitAsync(limit).ConfigureAwait(false)).Shards, null);
        }
        catch (Exception error) when (error is OperationCanceledException or RaftException or ReplicationException)
        {
            return ([], $"The map of shards cannot be read: {error.Message}");
        }
    }

    private async Task<SiloAnswer> AskAsync(string id, CancellationToken limit)
    {
        try
        {
            // This silo may wait for its own disk, so it has the same limit.
            var response = await Task.Run(() => local.AskAsync(id, limit), limit).WaitAsync(limit).ConfigureAwait(false);
            return new(id, response.Overview, response.Failure?.Message);
        }
        catch (OperationCanceledException)
        {
            return new(id, null, $"No answer within {MaxWait.TotalSeconds} s.");
        }
        catch (Exception error)
        {
            return new(id, null, error.Message);
        }
    }
}
