using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Lifecycle;

namespace Orleans.Replication.Tests.Lifecycle;

public sealed class WorkSlotsTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(1);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public async Task Work_waits_until_a_slot_is_returned()
    {
        var slots = new WorkSlots(1, _time);
        var first = await slots.TakeAsync(CancellationToken.None);

        var second = slots.TakeAsync(CancellationToken.None);
        Assert.False(second.IsCompleted);

        first.Dispose();
        using var taken = await second.WaitAsync(Deadline);
    }

    [Fact]
    public async Task Work_that_hangs_loses_its_slot_and_does_not_return_it_again()
    {
        var slots = new WorkSlots(1, _time);
        var hanging = await slots.TakeAsync(CancellationToken.None);
        var second = slots.TakeAsync(CancellationToken.None);

        _time.Advance(WorkSlots.MaxHold);
        using var taken = await second.WaitAsync(Deadline);
        hanging.Dispose();

        Assert.False(slots.TakeAsync(CancellationToken.None).IsCompleted);
    }
}
