using System.Runtime.CompilerServices;
using Orleans.Replication.Internals;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Runs the calls with which one pulling agent asks subscribers for their start. For a stream that is new to the agent, Orleans
/// pauses the whole queue until all have answered. So a late or failed call counts as "no token". That loses nothing: a
/// subscriber with a token refuses its first batch, and names the token then. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class Handshakes(StreamInternals internals, TimeSpan checkpointInterval, TimeProvider time)
{
    private static readonly TimeSpan MaxPause = TimeSpan.FromMilliseconds(500);

    /// <summary>When each running call has begun, the oldest first.</summary>
    private readonly LinkedList<long> _running = [];

    /// <summary>An entry lives while the agent has its subscription. Orleans does not tell when it forgets one.</summary>
    private readonly ConditionalWeakTable<GuidId, Asked> _asked = [];

    /// <summary>The news that the agent processes; null while it reads, or has none.</summary>
    public object? News { get; set; }

    /// <summary>The rewinds among these news. No batch follows them, so their start stands in for a late answer.</summary>
    public IReadOnlyList<StateRewind> Rewinds { get; set; } = [];

    /// <summary>True if a subscriber has had no cursor for so long that the checkpoint could pass its events.</summary>
    public bool IsOverdue => _running.First is { } oldest && time.GetElapsedTime(oldest.Value) > checkpointInterval / 2;

    public bool HasAsked(Guid subscription) => _asked.TryGetValue(GuidId.GetGuidId(subscription), out _);

    /// <summary>True if the subscriber has told this agent where it continues.</summary>
    public bool KnowsStart(Guid subscription) => _asked.TryGetValue(GuidId.GetGuidId(subscription), out var asked) && asked.HasToken;

    /// <summary>True, once, if an explicit subscriber has named no start. It may have lost one that only the log has.</summary>
    public bool TakeDoubt(GuidId subscription) =>
        _asked.TryGetValue(subscription, out var asked) && asked is { HasToken: false, IsTaken: false } && (asked.IsTaken = true);

    public async Task RunAsync(IOutgoingGrainCallContext call, GuidId subscription)
    {
        const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext;
        var asked = new Asked(GuidId.GetGuidId(subscription.Guid));
        if (!internals.IsImplicit(subscription))
        {
            _asked.AddOrUpdate(subscription, asked);
            _asked.AddOrUpdate(asked.Interned, asked);
        }

        var (news, asking, entry) = (News, call.Invoke(), _running.AddLast(time.GetTimestamp()));
        asking.Ignore();
        await asking.WaitAsync(MaxPause, time).ConfigureAwait(Quietly);
        if (news is null || news != News)
            await asking.ConfigureAwait(Quietly);
        _running.Remove(entry);

        // Orleans ends the subscription of a client that is gone.
        if (asking.IsCompletedSuccessfully || asking.Exception?.InnerException is ClientNotAvailableException)
            await asking.ConfigureAwait(true);
        else
            call.Result = Rewinds.FirstOrDefault(rewind => rewind.Subscription.Equals(subscription))?.Start;
        asked.HasToken = call.Result is not null;
    }

    /// <param name="Interned">The key for searches. The agent's own copy of the id keeps it alive.</param>
    private sealed record Asked(GuidId Interned)
    {
        public bool HasToken { get; set; }

        public bool IsTaken { get; set; }
    }
}
