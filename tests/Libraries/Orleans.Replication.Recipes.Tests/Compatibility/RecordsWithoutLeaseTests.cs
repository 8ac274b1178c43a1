using Newtonsoft.Json;
using static Orleans.Replication.Recipes.Tests.RecipeSilos;
using JsonSerializer = System.Text.Json.JsonSerializer;

namespace Orleans.Replication.Recipes.Tests.Compatibility;

/// <summary>Grants and work items of the first release, which have no <c>Lease</c>, in stored states.</summary>
public sealed class RecordsWithoutLeaseTests
{
    private static readonly DateTimeOffset Noon = new(2030, 1, 1, 12, 0, 0, TimeSpan.Zero);
    private static readonly DateTimeOffset End = Noon.AddMinutes(5);
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);
    private static readonly LockGrant Grant = new(Owner: "owner", Token: 7, ExpiresAt: End, Lease: TimeSpan.Zero);
    private static readonly WorkItem Item = new("a", "payload", WorkStatus.Claimed, Noon, 2, 1, "worker", 7, End, "outcome", TimeSpan.Zero);

    [Fact]
    public void JSON_without_the_lease_is_read()
    {
        Read(Grant);
        Read(Item);

        static void Read<T>(T value)
        {
            var stored = JsonSerializer.SerializeToNode(value)!.AsObject();
            Assert.True(stored.Remove("Lease"));
            Assert.Equal(value, JsonSerializer.Deserialize<T>(stored.ToJsonString()));
            Assert.Equal(value, JsonConvert.DeserializeObject<T>(stored.ToJsonString()));
        }
    }

    [Fact]
    public void A_stored_lock_is_held_until_it_expires()
    {
        var (state, early) = new AcquireLock("next", Minute).Apply(new LockState { Grant = Grant }, At(Noon, 8));

        Assert.Null(early);
        Assert.NotNull(new AcquireLock("next", Minute).Apply(state, At(End, 9)).Result);
    }

    [Fact]
    public void A_stored_claim_is_held_until_it_expires()
    {
        var (state, _) = new ClaimWork("next", Minute).Apply(new SchedulerState().With(Item), At(Noon, 8));
        (state, var early) = new ClaimWork("next", Minute).Apply(state, At(Noon + Minute, 9));

        Assert.Null(early);
        Assert.NotNull(new ClaimWork("next", Minute).Apply(state, At(End, 10)).Result);
    }
}
