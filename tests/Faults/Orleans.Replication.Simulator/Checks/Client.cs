namespace Orleans.Replication.Simulator;

/// <summary>The calls of an application on one replica. Each runs in the replica's process, and checks its answer.</summary>
internal sealed class Client(Simulation sim, SimProcess process, RaftGroup group, History history)
{
    private Machine Machine => process.Machine!;

    /// <summary>The last number that <see cref="Watch"/> has received.</summary>
    public long Watched { get; private set; }

    /// <summary>The number of the last write that was acknowledged.</summary>
    public long Written { get; private set; }

    /// <summary>The calls that have begun and not ended.</summary>
    public int Calls { get; private set; }

    /// <summary>The number and the size of the writes that the replica has accepted, and not finished.</summary>
    public (int Count, long Bytes) Writes { get; private set; }

    /// <returns>True if the write was acknowledged.</returns>
    /// <remarks>Its bytes count at once, because a paused process runs it only after the next time limit was computed.</remarks>
    public Task<bool> WriteAsync(int bytes = 0) => ProposeAsync(history.BeginWrite(bytes), bytes);

    private Task<bool> ProposeAsync(long id, int bytes) => CallAsync(async () =>
    {
        var seen = history.Seen;
        Writes = (Writes.Count + 1, Writes.Bytes + bytes);
        try
        {
            var result = await group.ProposeAsync(LedgerTable.Write(id, bytes));
            history.OnAcknowledged(Machine, new(id, Written = BitConverter.ToInt64(result.Payload.Span)), seen);
        }
        catch (Exception e) when (e is GroupUnavailableException or CommandFailedException)
        {
            history.OnRefused(id);
            throw;
        }
        finally
        {
            Writes = (Writes.Count - 1, Writes.Bytes - bytes);
        }
    });

    /// <param name="patience">The caller cancels after this time; null for never.</param>
    public Task<bool> ReadAsync(TimeSpan? patience = null) => CallAsync(async () =>
    {
        var seen = history.Seen;
        using var cancel = new CancellationTokenSource(patience ?? Timeout.InfiniteTimeSpan);
        try
        {
            await group.ReadBarrierAsync(cancel.Token);
        }
        catch (OperationCanceledException) when (cancel.IsCancellationRequested)
        {
            throw new GroupUnavailableException("The caller has cancelled.");
        }

        history.OnRead(Machine, "linearizable read", ReadHead(group), seen);
    });

    public Task<bool> ReadByLeaseAsync() => CallAsync(async () =>
    {
        var seen = history.Seen;
        history.OnRead(Machine, "read by lease", await group.ReadByLeaseAsync(group, ReadHead), seen);
    });

    /// <summary>Follows the ledger as a watch of the silo does: it waits for a signal, then reads what is new.</summary>
    public void Watch() => sim.Spawn(() => process.RunAsync(async () =>
    {
        for (; ; await sim.Delay(Seconds(2)))
        {
            try
            {
                using var watch = group.WatchRecord(LedgerTable.TableName, LedgerTable.Head);
                for (; ; await watch.WaitAsync())
                    ReadNews();
            }
            catch (Exception e) when (IsExpected(e))
            {
                // The replica is closed. It may be opened again.
            }
        }
    }));

    private static long ReadHead(RaftGroup group) => LedgerTable.ReadHead(group.GetReader(LedgerTable.TableName));

    private void ReadNews()
    {
        var state = group.GetReader(LedgerTable.TableName);
        for (var head = LedgerTable.ReadHead(state); Watched < head; Watched++)
            history.RequireKnown(Rules.Watches, Machine, LedgerTable.Read(state, Watched + 1) ?? new(0, Watched + 1));
    }

    private bool IsExpected(Exception exception) => exception is RaftException || (exception is IOException && Machine.Disk.HasEverFailed);

    private async Task<bool> CallAsync(Func<Task> call)
    {
        Calls++;
        try
        {
            await process.RunAsync(call);
            return true;
        }
        catch (Exception e) when (e is ProcessKilledException || IsExpected(e))
        {
            return false;
        }
        finally
        {
            Calls--;
        }
    }
}
