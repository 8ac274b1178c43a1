using Google.Protobuf;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Data;

/// <summary>Runs the steps of the <see cref="ReplacementTable"/> for one copy of an entry.</summary>
/// <param name="copy">The copy; with the id 0 for a new one.</param>
internal sealed class StagedCopy(IGroupClient group, Replacement copy, int maxCommandBytes, TimeProvider time)
{
    /// <summary>The changes of a command may exceed its limit by twice this size.</summary>
    private const int SpareBytes = 16 << 10;

    private const int MaxSettleAttempts = 3;

    private static readonly TimeSpan TurnPause = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// The log of the copy takes space until the next snapshot, so a shortage may end by itself. The wait is short, because
    /// other writes are refused until the copy is discarded.
    /// </summary>
    private static readonly TimeSpan SpacePatience = TimeSpan.FromSeconds(30);

    public long Id => copy.Id;

    public static Replacement Describe(EntryPlace place, long id) => new()
    {
        Id = id,
        Table = place.Layout.Table,
        Head = ByteString.CopyFrom(place.Head),
        Rest =
        {
            place.Layout.PartRanges(place.Head).Select(range =>
                new PartRange { First = ByteString.CopyFrom(range.First.Span), End = ByteString.CopyFrom(range.End!.Value.Span) }),
        },
    };

    public static RpcException Lost() => new(
        FailureKind.Rejected, "The new copy of a large entry is gone, after a long pause or a move. That entry is unchanged.");

    /// <summary>Adds parts. The entry does not change.</summary>
    public async Task AddAsync(IReadOnlyList<LoadedRecord> parts, CancellationToken cancellationToken)
    {
        // A part that no step could settle would block its entry for good.
        var room = (long)maxCommandBytes + SpareBytes - copy.CalculateSize();
        if (parts.Any(part => part.Bytes + (2 * part.Key.Length) > room))
            throw new ArgumentException("A part with its long key is too large. The entry is unchanged. Raise MaxCommandBytes.");
        var (_, version) = await RunAsync(new() { Step = ReplacementStep.Stage }, cancellationToken).ConfigureAwait(false);
        copy.Id = copy.Id == 0 ? version : copy.Id;
        var prefix = ReplacementTable.PartsOf(copy.Id);
        var load = new BulkLoad(group, maxCommandBytes, time)
        {
            Guard = new(ReplacementTable.TableName, ReplacementTable.CopyKey(copy.Id), version),
            SpacePatience = SpacePatience,
        };
        try
        {
            foreach (var part in parts)
            {
                await load.AddAsync(ReplacementTable.TableName, part with { Key = (byte[])[.. prefix, .. part.Key.Span] }, cancellationToken)
                    .ConfigureAwait(false);
            }

            await load.FlushAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (LoadRejectedException)
        {
            throw Lost();
        }
        catch (ReplicationDiskFullException error)
        {
            throw new RpcException(FailureKind.Rejected, $"A large entry needs room for both copies, and is unchanged. {error.Message}");
        }
    }

    /// <summary>Replaces the entry, after the replacements before it in the group.</summary>
    /// <param name="head">The new head; null to delete the entry.</param>
    /// <param name="expected">The version of the former head; null for any.</param>
    /// <returns>False if the head has another version.</returns>
    public async Task<bool> SwitchAsync(ReadOnlyMemory<byte>? head, long? expected, CancellationToken cancellationToken)
    {
        var command = new ReplacementCommand { Step = ReplacementStep.Switch };
        if (head is { } value)
            command.Head = UnsafeByteOperations.UnsafeWrap(value);
        if (expected is { } version)
            command.Expected = version;
        while (true)
        {
            if (await RunAsync(new() { Step = ReplacementStep.Hold }, cancellationToken).ConfigureAwait(false) is (StepResult.Done, _)
                && await RunAsync(command, cancellationToken).ConfigureAwait(false) is (not StepResult.Again and var result, _))
            {
                return result == StepResult.Done;
            }

            await Task.Delay(TurnPause, time, cancellationToken).ConfigureAwait(false);
            await RepeatAsync(ReplacementStep.Stage, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Waits until the entry accepts writes again. If this fails, the leader does the rest.</summary>
    /// <exception cref="RpcException">The group has accepted no step for <see cref="BulkLoad.Patience"/>.</exception>
    public async Task SettleAsync(CancellationToken cancellationToken)
    {
        // A step may be repeated. After an unknown outcome, the next one shows whether the group still works.
        for (var attempt = 0; attempt < MaxSettleAttempts; attempt++)
        {
            var settling = RepeatAsync(ReplacementStep.Settle, cancellationToken);
            await settling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (settling.Exception?.InnerException is ReplicationUnavailableException error)
            {
                throw new RpcException(
                    FailureKind.Rejected,
                    "A large entry was replaced, but it accepts no writes until its former copy is deleted. The leader does "
                    + $"that as soon as it can. The last step was refused: {error.Message}");
            }

            if (settling.Exception?.InnerException is not ReplicationOutcomeUnknownException)
                return;
        }
    }

    /// <summary>Runs a step until it has nothing more to do.</summary>
    public async Task RepeatAsync(ReplacementStep step, CancellationToken cancellationToken)
    {
        while (await RunAsync(new() { Step = step }, cancellationToken).ConfigureAwait(false) is (StepResult.Again, _))
            cancellationToken.ThrowIfCancellationRequested();
    }

    /// <summary>Starts to discard the copy, unless it has switched. The leader does the rest, also if this fails.</summary>
    public async Task AbandonAsync()
    {
        var discard = new ReplacementCommand { Step = ReplacementStep.Discard, Copy = copy, MaxCommandBytes = maxCommandBytes };
        await ((Task)group.ProposeAsync(ReplacementTable.ToCommand(discard), CancellationToken.None).AsTask())
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task<(StepResult Result, long Version)> RunAsync(ReplacementCommand command, CancellationToken cancellationToken)
    {
        (command.Copy, command.MaxCommandBytes) = (copy, maxCommandBytes);
        var answer = ReplacementTable.ReadAnswer(await new BulkLoad(group, maxCommandBytes, time)
            .ProposeAsync(ReplacementTable.ToCommand(command), cancellationToken).ConfigureAwait(false));
        return answer.Result == StepResult.Gone ? throw Lost() : answer;
    }
}
