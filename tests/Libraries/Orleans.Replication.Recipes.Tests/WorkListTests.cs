using Orleans.Replication.Testing;
using static Orleans.Replication.Recipes.Tests.RecipeSilos;
using WorkKey = (Orleans.Replication.Recipes.WorkPart Part, System.DateTimeOffset At, string Id);

namespace Orleans.Replication.Recipes.Tests;

/// <summary>The scheduler on a dictionary does what <see cref="SchedulerTests"/> shows for the scheduler in one state.</summary>
public sealed class WorkListTests
{
    private readonly IReplicatedDictionary<WorkKey, WorkEntry> _items = new InMemoryReplicationGroup().GetDictionary<WorkKey, WorkEntry>("work");
    private SchedulerState _state = new();
    private DateTimeOffset _now = new(2030, 1, 1, 12, 0, 0, TimeSpan.Zero);
    private long _index;

    [Fact]
    public async Task Any_calls_have_the_same_results_in_both_forms_also_when_the_time_is_set_back()
    {
        var random = new Random(1);
        for (var step = 0; step < 1_000; step++)
        {
            _now += TimeSpan.FromSeconds(random.Next(50) == 0 ? -30 : random.Next(3));
            var (id, span) = ($"{random.Next(12)}", TimeSpan.FromSeconds(random.Next(1, 20)));
            var (token, due) = (_state.Find(id)?.Token ?? 0, _now.AddSeconds(random.Next(-9, 9)));
            await (random.Next(8) switch
            {
                0 or 1 => CompareAsync(new ScheduleWork(id, "work", due, 3), new ScheduleItem(id, "work", due, 3)),
                2 or 3 or 4 => ClaimAsync(span),
                5 => CompareAsync(new CompleteWork(id, token, "done"), new CompleteItem(id, token, "done")),
                6 => CompareAsync(new FailWork(id, token, "failed", span), new FailItem(id, token, "failed", span)),
                _ => CompareAsync(new RemoveWork(id), new RemoveItem(id)),
            });
            await AssertSameItemsAsync();
        }

        foreach (var id in _state.Items.Keys)
            await CompareAsync(new RemoveWork(id), new RemoveItem(id));
        Assert.Equal(0, await _items.CountAsync());
    }

    [Fact]
    public async Task More_leases_can_end_at_once_than_one_command_releases()
    {
        for (var i = 0; i < 70; i++)
        {
            await CompareAsync(new ScheduleWork($"{i}", "work", null, 2), new ScheduleItem($"{i}", "work", null, 2));
            await ClaimAsync(TimeSpan.FromSeconds(1));
        }

        _now += TimeSpan.FromSeconds(1);

        Assert.Equal(2, await ClaimAsync(TimeSpan.FromSeconds(1)));
        await AssertSameItemsAsync();
    }

    /// <returns>The number of commands.</returns>
    private async Task<int> ClaimAsync(TimeSpan lease)
    {
        (_state, var expected) = new ClaimWork("worker", lease).Apply(_state, At(_now, ++_index));
        for (var commands = 1; ; commands++)
        {
            var claiming = new AtMoment<(bool, WorkClaim?)>(new ClaimItem("worker", lease), _now, _index);
            if (await _items.ApplyAsync(claiming) is not (true, var claim))
                continue;
            Assert.Equal(expected, claim);
            return commands;
        }
    }

    private async Task CompareAsync(IReplicatedOperation<SchedulerState, bool> onState, IDictionaryOperation<WorkKey, WorkEntry, bool> onItems)
    {
        (_state, var expected) = onState.Apply(_state, At(_now, ++_index));
        Assert.Equal(expected, await _items.ApplyAsync(new AtMoment<bool>(onItems, _now, _index)));
    }

    private async Task AssertSameItemsAsync() => Assert.Equal(
        _state.ToItems().ToHashSet(),
        (await _items.GetRangeAsync()).Items.Where(item => item.Key != WorkList.CursorKey)
            .Select(item => KeyValuePair.Create(item.Key, item.Value)).ToHashSet());
}

/// <summary>Runs an operation with another time and index.</summary>
[GenerateSerializer, Alias("AtMoment`1")]
internal sealed record AtMoment<TResult>(object Operation, DateTimeOffset Time, long Index) : IDictionaryOperation<WorkKey, WorkEntry, TResult>
{
    public TResult Apply(IDictionaryItems<WorkKey, WorkEntry> items, in OperationContext context) =>
        ((IDictionaryOperation<WorkKey, WorkEntry, TResult>)Operation).Apply(items, At(Time, Index));
}
