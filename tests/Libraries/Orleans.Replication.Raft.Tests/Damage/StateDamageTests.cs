namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>A database that can be opened, but contains damaged data.</summary>
public sealed class StateDamageTests
{
    /// <summary>Regression: the database stayed open after the error. So it could not be replaced, and the member was out of service until its process ended.</summary>
    [Fact]
    public void A_state_with_a_damaged_position_is_closed_so_that_it_can_be_replaced()
    {
        var folder = Directory.CreateTempSubdirectory("raft-state-").FullName;
        using (var state = StateStore.Open(folder))
            state.Commit(new StateBatch(), new AppliedPosition(1, 1, 1, default));
        Inflicted.On(Assert.Single(Directory.GetFiles(Path.Combine(folder, "1"), "*.sst")), DamageKind.FlippedBit);
        Assert.True(Assert.Throws<RaftStorageException>(() => StateStore.Open(folder)).IsDamage);
        Directory.Delete(folder, recursive: true);
        using (var other = StateStore.Open(folder))
            Assert.Equal(default, other.Position);
        Directory.Delete(folder, recursive: true);
    }
}
