namespace Orleans.Replication.Raft.Tests.Snapshots;

public sealed class GiveUpTests
{
    [Fact]
    public void A_snapshot_stays_while_a_transfer_holds_it_or_the_flushed_state_is_older()
    {
        using var source = new SnapshotSource();
        var (snapshot, store) = (source.Grow(2 << 20), source.Snapshots);
        using var state = StateStore.Open(source.TargetFolder);
        state.Commit(new StateBatch(), new AppliedPosition(snapshot.Index, 1, snapshot.Index, default));
        Assert.False(store.TryGiveUp(state, evenWithRoom: true));

        // The merge gives the file another name than the snapshot has.
        var database = state.Acquire();
        database.Flush();
        database.TryMerge(new(database.ListFiles(), 6, 1 << 20));
        database.Release();
        store.Lease(0);
        Assert.False(store.TryGiveUp(state, evenWithRoom: true));
        snapshot.Verify();

        store.Return(snapshot);
        Assert.True(store.TryGiveUp(state, evenWithRoom: true));
        Assert.Null(store.Lease(0));
        Assert.Empty(Directory.GetFiles(Path.GetDirectoryName(snapshot.Folder)!, "*", SearchOption.AllDirectories));
    }
}
