using System.Buffers.Binary;
using System.Globalization;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Compares the hashes of this replica with those of its peers, in the background (SAFETY 14). Each member only decides about itself. If its hash differs from the hash of a
/// majority of the voters, it goes out of service, and its peers restore the data. This also applies to the leader. If no majority has the same hash, all members raise an alarm
/// and continue.
/// </summary>
internal sealed partial class DivergenceWatch(
    RaftGroupOptions options, string localId, IConsensusEngine engine, StateStore state, GroupPeers peers, ReplicaHealth health, GroupMetrics metrics, ILogger logger, TimeProvider time)
{
    /// <summary>How often the peers restore a member that has diverged. Without this limit, a table that always differs on this member would fill the disk with quarantined files.</summary>
    private const int MaxQuarantines = 3;

    private const string Reason = "Its state has diverged: ";

    /// <summary>The current difference, if no majority has the same hash.</summary>
    private volatile StateDifference? _open;

    private string? _reported;

    /// <summary>The last hash that all members had. While the state does not change, there is nothing new to compare.</summary>
    private StateDigest? _agreed;

    /// <summary>
    /// An alarm text if the states differ and no majority of them is equal; otherwise null. The alarm ends when the states are equal again, when there is a majority, or when the
    /// replica is opened again.
    /// </summary>
    public string? Alarm => _open is { } open ? string.Create(CultureInfo.InvariantCulture, $"The states differ at log index {open.Index}: {open}. {Advice(open)}") : null;

    /// <summary>How often this member's files were moved to quarantine because its state had diverged.</summary>
    public int QuarantinesBefore { get; init; }

    /// <summary>True if a quarantine has this reason.</summary>
    public static bool IsReason(string reason) => reason.StartsWith(Reason, StringComparison.Ordinal);

    /// <summary>Runs until the token is cancelled, or until this replica is out of service.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        if (options.DivergenceCheckInterval == TimeSpan.Zero)
            return;
        while (health.Fault is null)
        {
            await Task.Delay(options.DivergenceCheckInterval, time, cancellationToken).ConfigureAwait(false);
            if (state.Digests.Current is var current && current == _agreed)
                continue;
            var answers = await Task.WhenAll(peers.Channels.Select(peer => AskAsync(peer.Key, peer.Value, cancellationToken))).ConfigureAwait(false);
            var told = answers.ToDictionary(answer => answer.Member, answer => answer.Digests);
            told[localId] = state.Digests.All();
            _agreed = told.Values.All(digests => digests.Contains(current)) ? current : null;
            Judge(StateDifference.Find(told, engine.CommittedConfiguration.Configuration), told);
        }
    }

    private void Judge(StateDifference? difference, IReadOnlyDictionary<string, IReadOnlyList<StateDigest>> told)
    {
        if (difference is null)
        {
            // Everything that can be compared now is equal. End the alarm only if the members with the difference were compared too.
            if (_open?.IsSettledBy(told) != false)
                (_open, _reported) = (null, null);
            return;
        }

        _open = difference.Agreed is null ? difference : null;
        var isSelf = difference.Differing.Contains(localId);
        var verdict = isSelf ? "self" : difference.Agreed is null ? "undecided" : "peer";
        var report = $"{verdict} {string.Join(", ", difference.Differing)}";
        if (report != _reported)
        {
            _reported = report;
            metrics.Diverged(verdict);
            LogDiverged(options.Name, difference.Index, difference.Since, difference, Advice(difference));
        }

        if (isSelf)
            TakeOut(difference);
    }

    private void TakeOut(StateDifference difference)
    {
        var reason = string.Create(
            CultureInfo.InvariantCulture,
            $"{Reason}at log index {difference.Index} its hash is {difference.Hashes[localId]:x32}, but a majority has the hash {difference.Agreed:x32}.");
        if (QuarantinesBefore < MaxQuarantines)
            health.Fail(reason, FaultKind.Damage);
        else
            health.Fail($"{reason} It was repaired {QuarantinesBefore} times before. Check the memory and the disk of this machine, then restart this member.", FaultKind.Failure);
    }

    private static string Advice(StateDifference difference) => difference.Agreed is null
        ? "No majority of the voters has the same hash, so all members continue. Decide which state is right, and delete the group's folder on the members with another state."
        : $"A majority of the voters has the same hash. {string.Join(", ", difference.Differing)} has a different hash and goes out of service.";

    /// <returns>The peer's hashes. Empty if the peer cannot be reached, or does not support this request.</returns>
    private async Task<(string Member, IReadOnlyList<StateDigest> Digests)> AskAsync(string id, GroupChannel peer, CancellationToken cancellationToken)
    {
        try
        {
            var request = new GroupRequest { Digests = new Digests() };
            var response = await peer.CallAsync(request, engine.RequestTimeout, cancellationToken).ConfigureAwait(false);
            return (id, response.Answer == Answer.Ok ? DigestFormat.Read(response) : []);
        }
        catch (PeerUnavailableException)
        {
            return (id, []);
        }
    }

    [LoggerMessage(Level = LogLevel.Error, Message = "The states of the members of group '{Group}' differ at log index {Index} (hashed since {Since}): {Hashes}. {Advice}")]
    private partial void LogDiverged(string group, long index, long since, StateDifference hashes, string advice);
}

/// <summary>A difference between the members' states at one log index.</summary>
/// <param name="Since">The first log entry in the hashes.</param>
/// <param name="Index">The last log entry in the hashes.</param>
/// <param name="Hashes">The hash of each member.</param>
/// <param name="Agreed">The hash of a majority of the voters; null if there is none.</param>
internal sealed record StateDifference(long Since, long Index, IReadOnlyDictionary<string, UInt128> Hashes, UInt128? Agreed)
{
    /// <summary>The members whose hash differs from the majority's. Empty if there is no majority.</summary>
    public IReadOnlyList<string> Differing =>
        Agreed is { } agreed ? [.. Hashes.Where(member => member.Value != agreed).Select(member => member.Key).Order(StringComparer.Ordinal)] : [];

    /// <summary>
    /// Compares the hashes of the members at the log entries for which several of them have a hash. A majority means a majority of all voters, not only of those that have
    /// answered. So if two of three voters differ, there is no majority until the third has answered.
    /// </summary>
    /// <returns>The earliest difference with a majority. If there is none, the earliest difference. Null if all hashes that can be compared are equal.</returns>
    public static StateDifference? Find(IReadOnlyDictionary<string, IReadOnlyList<StateDigest>> told, GroupConfiguration members)
    {
        var differences = told
            .Where(member => members.Find(member.Key) is not null)
            .SelectMany(member => member.Value.Select(digest => (Member: member.Key, Digest: digest)))
            .GroupBy(known => (known.Digest.Since, known.Digest.Index))
            .OrderBy(point => point.Key.Index)
            .Select(point => Of(point.Key, point.DistinctBy(known => known.Member).ToDictionary(known => known.Member, known => known.Digest.Hash), members))
            .OfType<StateDifference>()
            .ToList();
        return differences.Find(difference => difference.Agreed is not null) ?? differences.FirstOrDefault();
    }

    /// <summary>True if the members have equal hashes at the same or a later entry, and these hashes start at the same entry. Then the states are equal again.</summary>
    public bool IsSettledBy(IReadOnlyDictionary<string, IReadOnlyList<StateDigest>> told)
    {
        var later = Hashes.Keys
            .Select(member => told.GetValueOrDefault(member, []).Where(digest => digest.Since == Since && digest.Index >= Index).ToHashSet())
            .ToList();
        return later[0].Any(digest => later.TrueForAll(others => others.Contains(digest)));
    }

    /// <inheritdoc/>
    public override string ToString() => string.Join(
        ", ", Hashes.OrderBy(member => member.Key, StringComparer.Ordinal).Select(member => string.Create(CultureInfo.InvariantCulture, $"{member.Key} {member.Value:x32}")));

    private static StateDifference? Of((long Since, long Index) point, Dictionary<string, UInt128> hashes, GroupConfiguration members)
    {
        var groups = hashes.GroupBy(member => member.Value, member => member.Key).ToList();
        if (groups.Count < 2)
            return null;
        var agreed = groups.Find(group => ConfigurationRule.IsMajority(members, group.Contains));
        return new StateDifference(point.Since, point.Index, hashes, agreed?.Key);
    }
}

/// <summary>Converts the hashes of a replica to and from messages.</summary>
internal static class DigestFormat
{
    public static GroupResponse Describe(IEnumerable<StateDigest> digests)
    {
        var response = new GroupResponse { Answer = Answer.Ok };
        foreach (var digest in digests)
        {
            var hash = new byte[StateDigest.HashBytes];
            BinaryPrimitives.WriteUInt128LittleEndian(hash, digest.Hash);
            response.Digests.Add(new Digest { Version = StateDigest.FormatVersion, Since = digest.Since, Index = digest.Index, Hash = UnsafeByteOperations.UnsafeWrap(hash) });
        }

        return response;
    }

    /// <summary>Reads the hashes in a peer's answer. Ignores hashes of another format version, because they cannot be compared.</summary>
    public static IReadOnlyList<StateDigest> Read(GroupResponse response) =>
    [
        .. response.Digests
            .Where(digest => digest.Version == StateDigest.FormatVersion && digest.Hash.Length == StateDigest.HashBytes)
            .Select(digest => new StateDigest(digest.Since, digest.Index, BinaryPrimitives.ReadUInt128LittleEndian(digest.Hash.Span))),
    ];
}
