using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.States.Leased;

/// <summary>
/// The reader's side of a <see cref="ReadLease"/>: this process's copy of one state (SAFETY 28). Thread-safe, without a
/// lock.
/// </summary>
/// <remarks>
/// One read at a time asks for a new copy. While there is no valid copy, the others read as if the state had no lease.
/// So no reader gets the answer to a request that began before it did, unless that answer is a valid copy.
/// </remarks>
internal sealed partial class LeasedState(LeasedStateId id, IGroupClient group, LeasedStates all) : IThreadPoolWorkItem
{
    private static readonly KeyValuePair<string, object?> FromCopy = new("source", "local");
    private static readonly KeyValuePair<string, object?> FromLeader = new("source", "leader");

    private readonly byte[] _key = StateKey.Encode(id.Grain, id.Name);
    private readonly KeyValuePair<string, object?> _grainType = new("grain_type", TypeNameOf(id));
    private readonly KeyValuePair<string, object?> _name = new("state", id.Name);
    private readonly TimeProvider _clock = all.Clock;
    private readonly ILogger _logger = all.Logger;
    private volatile Copy? _copy;
    private volatile bool _wasUsed = true;
    private volatile bool _isRemoved;

    /// <summary>1 while a copy is asked for. Only that request uses the two fields below.</summary>
    private int _isAsking;
    private LeaseUpkeep? _upkeep;
    private Task _command = Task.CompletedTask;

    /// <summary>True if the readers must look for another object.</summary>
    public bool IsRemoved => _isRemoved;

    /// <summary>The size of the record in the copy.</summary>
    public long Bytes => _copy?.Record.Pieces.Length ?? 0;

    /// <summary>Reads the state linearizably. A valid copy is returned at once, without an allocation.</summary>
    /// <param name="otherwise">How to read without a copy.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    public ValueTask<StateRecord> ReadAsync(ReadConsistency otherwise, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (_copy is { } copy && _clock.GetTimestamp() is var now && now < copy.EndsAt)
        {
            if (now >= copy.RenewAt && TryBeginAsking())
                ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
            all.Reads.Add(1, _grainType, _name, FromCopy);
            return new(copy.Record);
        }

        all.Reads.Add(1, _grainType, _name, FromLeader);
        return TryBeginAsking()
            ? AskAsync(cancellationToken)
            : group.ReadStateAsync(_key, otherwise, maxStaleness: null, cancellationToken);
    }

    /// <summary>True if the leader was asked since the last call.</summary>
    public bool TakeWasUsed() => Interlocked.Exchange(ref _wasUsed, false);

    /// <summary>Frees the copy. An idle activation may keep this object for long.</summary>
    public void Remove() => (_isRemoved, _copy) = (true, null);

    /// <summary>Renews the copy, which serves meanwhile. The request ends within the time limit of a read.</summary>
    void IThreadPoolWorkItem.Execute() => _ = IgnoreFailureAsync(AskAsync(CancellationToken.None));

    /// <remarks>The arguments of a generic type would give the metric any number of series.</remarks>
    private static string TypeNameOf(LeasedStateId id) => (Runtime.GenericGrainType.TryParse(id.Grain.Type, out var generic)
        ? generic.GetUnconstructedGrainType().GrainType
        : id.Grain.Type).ToString()!;

    /// <summary>Only a stored lease makes the writers wait, so the declared one never counts for a copy.</summary>
    private static ReadLease? LeaseIn(ReadOnlyMemory<byte> record) => record.IsEmpty ? null : ReadLease.Decode(record);

    private bool TryBeginAsking() => Volatile.Read(ref _isAsking) == 0 && Interlocked.Exchange(ref _isAsking, 1) == 0;

    private async ValueTask<StateRecord> AskAsync(CancellationToken cancellationToken)
    {
        try
        {
            // If this request brings no new copy, the present one serves until its end without another attempt.
            var before = _copy;
            (_copy, _wasUsed) = (before is null ? null : before with { RenewAt = before.EndsAt }, true);
            var began = _clock.GetTimestamp();
            var read = await group.ReadLeasedAsync(_key, before?.Record ?? default, cancellationToken).ConfigureAwait(false);
            var lease = LeaseIn(read.Lease);
            var hasRoom = all.TryReserve(read.Record.Pieces.Length - Bytes);
            if (hasRoom && lease?.ReusableFor is { Ticks: > 0 } length && !_isRemoved)
                _copy = CopyOf(read.Record, began, length);
            LookAfter(lease, hasRoom ? all.DeclaredFor(id) : TimeSpan.Zero, began);
            return read.Record;
        }
        catch (Exception error) when (RaftErrors.OfRead(error, id.Group) is { } translated)
        {
            throw translated;
        }
        finally
        {
            Volatile.Write(ref _isAsking, 0);
        }
    }

    /// <remarks>
    /// The time counts from before the request: a change that it has missed was announced later than that.
    /// </remarks>
    private Copy CopyOf(in StateRecord record, long began, TimeSpan length)
    {
        var ticks = (long)(length.TotalSeconds * _clock.TimestampFrequency);
        return new(record, began + (ticks / 2), began + ticks);
    }

    private void LookAfter(ReadLease? lease, TimeSpan wanted, long began)
    {
        _upkeep ??= new(ReadLease.KeyOf(_key));
        var (asked, answered) = (_clock.GetElapsedTime(0, began), _clock.GetElapsedTime(0));
        if (_upkeep.OnRead(lease, wanted, asked, answered) is { } command && _command.IsCompleted)
            _command = ProposeAsync(command);
    }

    private async Task ProposeAsync(Command command)
    {
        // The reader must not wait for this, and must not get its errors.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        await IgnoreFailureAsync(SendAsync()).ConfigureAwait(false);

        async ValueTask<CommandResult> SendAsync() =>
            await group.ProposeAsync(command, CancellationToken.None).ConfigureAwait(false);
    }

    private async Task IgnoreFailureAsync<T>(ValueTask<T> call)
    {
        try
        {
            await call.ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            LogNotRenewed(error, id.Name, id.Grain);
        }
    }

    [LoggerMessage(
        Level = LogLevel.Debug,
            Message = "Could not renew the read lease of the state '{State}' of {Grain}. Reads will ask the leader.")]
    private partial void LogNotRenewed(Exception exception, string state, Runtime.GrainId grain);

    /// <summary>The times are timestamps of the clock for leases.</summary>
    private sealed record Copy(StateRecord Record, long RenewAt, long EndsAt);
}
