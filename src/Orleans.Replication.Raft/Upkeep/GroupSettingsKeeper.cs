using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Applies the group's settings on this member. The first leader writes the settings. Each member logs a warning if its options differ, and restarts its election timer when the
/// election timeouts change.
/// </summary>
internal sealed partial class GroupSettingsKeeper(
    RaftGroupOptions own, SettingsTable settings, StateStore state, IConsensusEngine engine, Proposer proposer, ILogger logger, TimeProvider time)
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly Channel<bool> _news = Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });
    private readonly RaftGroupSettings _own = RaftGroupSettings.Of(own);
    private RaftGroupSettings _timing = settings.Current ?? RaftGroupSettings.Of(own);
    private RaftGroupSettings? _compared;

    /// <summary>The current settings: the group's, or this member's own options while the group has no settings.</summary>
    public RaftGroupSettings Current => settings.Current ?? _own;

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        settings.Changed += Wake;
        engine.LeadershipChanged += Wake;
        try
        {
            for (; ; await _news.Reader.ReadAsync(cancellationToken).ConfigureAwait(false))
            {
                try
                {
                    if (settings.Current is { } group)
                        await FollowAsync(group, cancellationToken).ConfigureAwait(false);
                    else if (engine.Leadership is not null)
                        await proposer.ProposeAsync(SettingsTable.Replace(_own, expectedVersion: 0), cancellationToken).ConfigureAwait(false);
                }
                catch (Exception e) when (!cancellationToken.IsCancellationRequested)
                {
                    LogRetry(e, own.Name);
                    await Task.Delay(RetryDelay, time, cancellationToken).ConfigureAwait(false);
                    Wake();
                }
            }
        }
        finally
        {
            settings.Changed -= Wake;
            engine.LeadershipChanged -= Wake;
        }
    }

    /// <inheritdoc cref="RaftGroup.ChangeSettingsAsync"/>
    public async Task<RaftGroupSettings> ChangeAsync(Func<RaftGroupSettings, RaftGroupSettings> change, CancellationToken cancellationToken)
    {
        var reader = new TableReader(state, StateKeys.Table(SettingsTable.TableName));
        while (true)
        {
            var exists = reader.TryGet(SettingsTable.RecordKey, out var record);
            var now = exists ? RaftGroupSettings.Decode(record.Value.Span) : _own;
            var next = change(now);
            next.Validate();
            var result = await proposer.ProposeAsync(SettingsTable.Replace(next, exists ? record.Version : 0), cancellationToken).ConfigureAwait(false);
            if (result.Status == CommandStatus.Ok)
                return next;
            if (result.Status == CommandStatus.Rejected)
                throw new ArgumentException("The leader rejected these settings: its software version has other limits. Nothing was changed.");

            // Another caller has changed the settings. This replica has applied that change already, so try again.
        }
    }

    /// <inheritdoc cref="RaftGroup.SetTimeAsync"/>
    public async Task SetTimeAsync(DateTimeOffset to, CancellationToken cancellationToken) =>
        await proposer.ProposeAsync(SettingsTable.SetTime(to), cancellationToken).ConfigureAwait(false);

    private async Task FollowAsync(RaftGroupSettings group, CancellationToken cancellationToken)
    {
        if (group != _compared && _own.DescribeDifferences(group) is { Length: > 0 } differences)
            LogDifferent(own.Name, differences);
        _compared = group;
        if (_timing.MinElectionTimeout != group.MinElectionTimeout || _timing.MaxElectionTimeout != group.MaxElectionTimeout)
            await engine.UpdateTimingAsync(cancellationToken).ConfigureAwait(false);
        _timing = group;
    }

    private void Wake() => _news.Writer.TryWrite(true);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The settings of group '{Group}' could not be written or applied yet. Trying again.")]
    private partial void LogRetry(Exception exception, string group);

    [LoggerMessage(Level = LogLevel.Warning, Message = "Group '{Group}' uses its own settings, not the options of this member: {Differences}. Correct the options of this member; or change the setting for all members, with 'orleans-replication settings set' or RaftGroup.ChangeSettingsAsync.")]
    private partial void LogDifferent(string group, string differences);
}
