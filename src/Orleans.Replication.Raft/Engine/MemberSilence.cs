using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Measures how long each member has not answered, across leaders. A leader sends these times with its heartbeats. The next
/// leader continues with the shortest ones that it and its voters know: one of them was among the last leader's majority, so a
/// member that has answered meanwhile starts at zero. Only time in which a leader has checked counts.
/// </summary>
internal sealed class MemberSilence(RaftGroupOptions options, TimeProvider clock)
{
    private readonly Lock _gate = new();

    /// <summary>In ticks, for the silent members only. Null until a leader was heard.</summary>
    private Dictionary<string, long>? _ticks;

    /// <summary>The last term in which this member has checked as the leader, with its first and its last check.</summary>
    private (long Term, long First, long Last) _checks;

    /// <summary>What this member knows, for a candidate.</summary>
    public Silences? Known
    {
        get
        {
            lock (_gate)
                return _ticks is null ? null : new Silences { Ticks = { _ticks } };
        }
    }

    /// <summary>Returns the silence of a member. It is zero until the member had time to answer the leader of this term.</summary>
    public TimeSpan Of(long term, string id)
    {
        lock (_gate)
        {
            var hadTime = _checks.Term == term && clock.GetElapsedTime(_checks.First, _checks.Last) >= 2 * options.MaxElectionTimeout;
            return new TimeSpan(hadTime ? _ticks?.GetValueOrDefault(id) ?? 0 : 0);
        }
    }

    /// <summary>On the leader: checks the members, and adds the result to a heartbeat.</summary>
    public void Report(Append heartbeat, GroupConfiguration configuration, Func<string, bool> hasAnswered)
    {
        var silent = configuration.Members.Select(member => member.Id).Where(id => !hasAnswered(id)).ToList();
        lock (_gate)
        {
            var now = clock.GetTimestamp();
            if (heartbeat.Term < _checks.Term)
                return;
            if (heartbeat.Term > _checks.Term)
                _checks = (heartbeat.Term, now, now);

            // While this process was paused, no member could answer.
            var passed = Math.Min(clock.GetElapsedTime(_checks.Last, now).Ticks, 2 * options.MaxElectionTimeout.Ticks);
            _checks.Last = now;
            if (silent.Count == 0 && _ticks is { Count: 0 })
                return;
            _ticks = silent.ToDictionary(id => id, id => _ticks?.TryGetValue(id, out var before) == true ? before + passed : 0);
            heartbeat.SilenceTicks.Add(_ticks);
        }
    }

    /// <summary>On a follower: takes the times in a heartbeat. Null for a shared heartbeat, which means that all members answer.</summary>
    public void Learn(Append? heartbeat)
    {
        lock (_gate)
        {
            if (heartbeat?.SilenceTicks.Count > 0 || _ticks is not { Count: 0 })
                _ticks = heartbeat is null ? [] : new(heartbeat.SilenceTicks);
        }
    }

    /// <summary>On a candidate: takes the times that a voter knows, where they are shorter.</summary>
    public void Lower(Silences? reported)
    {
        if (reported is null)
            return;
        lock (_gate)
        {
            _ticks = _ticks is null
                ? new(reported.Ticks)
                : _ticks.ToDictionary(own => own.Key, own => Math.Min(own.Value, reported.Ticks.GetValueOrDefault(own.Key)));
        }
    }
}
