using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Replica;

namespace Orleans.Replication.Raft.Serving;

/// <summary>Passes the shared heartbeats of one channel to their groups, one message at a time. Never waits for a disk.</summary>
internal sealed class HeartbeatReceiver(string peer, Func<string, GroupReplica?> findGroup, TimeProvider time)
{
    private readonly TimeProvider _leaseClock = LeaseClock.Of(time);
    private HeartbeatSeries? _series;

    public RaftResponse Answer(Heartbeats heartbeats)
    {
        if (heartbeats.Repeat)
            return new() { Result = _series?.TryExtend(_series.Now) == true ? 1u : 0 };
        _series = new HeartbeatSeries(_leaseClock);
        var response = new RaftResponse { PromiseTicks = long.MaxValue };
        foreach (var heartbeat in heartbeats.Groups)
        {
            if (findGroup(heartbeat.Group)?.Engine.HandleSharedHeartbeat(peer, heartbeat, _series) is { } promise)
            {
                response.PromiseTicks = Math.Min(response.PromiseTicks, promise.Ticks);
                continue;
            }

            response.RefusedGroups.Add(heartbeat.Group);
            _series.End();
        }

        response.ClockTicks = time.GetUtcNow().UtcTicks;
        return response;
    }
}
