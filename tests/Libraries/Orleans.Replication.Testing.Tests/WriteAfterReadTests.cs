using System.Diagnostics;
using Microsoft.Extensions.Time.Testing;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>Outside a replicated grain, a write without a version does not undo a change that came after the caller's read.</summary>
public sealed class WriteAfterReadTests
{
    private readonly InMemoryReplicationGroup _group = new();
    private readonly IReplicatedState<Till> _till;
    private readonly IReplicatedDictionary<string, int> _items;

    public WriteAfterReadTests()
    {
        _till = _group.GetState(new StateReference<Till>(GrainId.Create("till", "one"), "till"));
        _items = _group.GetDictionary<string, int>("items");
    }

    [Theory]
    [InlineData("read", "write")]
    [InlineData("projection", "write")]
    [InlineData("stale", "other object")]
    [InlineData("value", "write")]
    [InlineData("read", "transaction")]
    [InlineData("read", "after a second read")]
    public async Task A_write_does_not_undo_a_deposit(string read, string write)
    {
        var till = read switch
        {
            "read" => await _till.ReadAsync(),
            "projection" => new() { Cents = await _till.ReadAsync(one => one.Cents) },
            "stale" => (await _till.ReadStaleAsync(TimeSpan.FromHours(1))).Value,
            _ => _till.Value,
        };
        await AsOtherAsync(async () => await _till.ApplyAsync(one => one.Add(500)));
        if (write == "after a second read")
            await _till.ReadAsync();

        // A repetition without a new read must fail too.
        await Assert.ThrowsAsync<VersionMismatchException>(SaveAsync);
        var error = await Assert.ThrowsAsync<VersionMismatchException>(SaveAsync);

        Assert.Contains("Overwrite", error.Message, StringComparison.Ordinal);
        Assert.Equal(500, (await _till.ReadAsync()).Cents);

        Task SaveAsync() => write switch
        {
            "transaction" => _group.TransactAsync(new GroupTransaction().Write(_till.Reference, till)).AsTask(),
            "other object" => _group.GetState(_till.Reference).WriteAsync(till).AsTask(),
            _ => _till.WriteAsync(till).AsTask(),
        };
    }

    [Theory]
    [InlineData("write")]
    [InlineData("operation")]
    [InlineData("update")]
    [InlineData("clear")]
    [InlineData("step")]
    [InlineData("step without a change")]
    [InlineData("step that clears")]
    public async Task Own_changes_advance_the_version(string change)
    {
        await _till.WriteAsync(new() { Cents = 1 });
        var till = await _till.ReadAsync();

        await ChangeAsync();
        await _till.WriteAsync(till);
        await ChangeAsync();
        await _group.TransactAsync(new GroupTransaction().Write(_till.Reference, till));
        await ChangeAsync();
        await AsOtherAsync(async () => await _till.ApplyAsync(one => one.Add(500)));

        await Assert.ThrowsAsync<VersionMismatchException>(async () => await _till.WriteAsync(till));

        async Task ChangeAsync() => await (change switch
        {
            "write" => _till.WriteAsync(new()).AsTask(),
            "operation" => _till.ApplyAsync(one => one.Add(1)).AsTask(),
            "update" => _till.UpdateAsync(one => one).AsTask(),
            "clear" => _till.ClearAsync().AsTask(),
            "step" => _group.TransactAsync(new GroupTransaction().Apply(_till.Reference, one => one.Add(1))).AsTask(),
            "step without a change" => _group.TransactAsync(new GroupTransaction().Apply(_till.Reference, one => one.Add(0))).AsTask(),
            _ => _group.TransactAsync(new GroupTransaction().Clear(_till.Reference)).AsTask(),
        });
    }

    [Fact]
    public async Task Intended_writes_and_writes_without_a_read_have_no_condition()
    {
        await AsOtherAsync(async () => await _till.ReadAsync());
        await DepositAsync();
        await _till.WriteAsync(new());

        await _till.ReadAsync();
        await DepositAsync();
        await _till.OverwriteAsync(new());
        await DepositAsync();
        await _group.TransactAsync(new GroupTransaction().Write(_till.Reference, new()).AllowOverwrite());
        await new InMemoryReplicationGroup().GetState(_till.Reference).WriteAsync(new());

        Assert.Equal(0, (await _till.ReadAsync()).Cents);

        Task DepositAsync() => AsOtherAsync(async () => await _till.ApplyAsync(one => one.Add(500)));
    }

    [Fact]
    public async Task Tasks_that_share_a_state_object_have_their_own_versions()
    {
        await _till.ReadAsync();
        var allHaveRead = new TaskCompletionSource();
        var (first, second) = (AddAsync(allHaveRead.Task), AddAsync(allHaveRead.Task));

        allHaveRead.SetResult();

        Assert.Single(await Task.WhenAll(first, second), isWritten => isWritten);

        async Task<bool> AddAsync(Task turn)
        {
            var cents = await _till.ReadAsync(one => one.Cents);
            await turn;
            return await Record.ExceptionAsync(async () => await _till.WriteAsync(new() { Cents = cents + 1 })) is null;
        }
    }

    [Fact]
    public async Task A_helper_method_that_reads_much_and_writes_is_the_same_caller()
    {
        var till = await _till.ReadAsync();

        await HelpAsync();

        Assert.NotEqual(0, await _till.WriteAsync(till));

        async Task HelpAsync()
        {
            for (var i = 0; i < 5_000; i++)
                await _items.TryGetValueAsync($"{i}");
            await _till.ApplyAsync(one => one.Add(1));
        }
    }

    [Fact]
    public async Task A_web_request_remembers_the_read_of_a_helper_method()
    {
        using var request = new Activity("Microsoft.AspNetCore.Hosting.HttpRequestIn").Start();
        var till = await LoadAsync();
        await AsOtherAsync(async () => await _till.ApplyAsync(one => one.Add(500)));

        await Assert.ThrowsAsync<VersionMismatchException>(async () => await _till.WriteAsync(till));

        async Task<Till> LoadAsync() => await _till.ReadAsync();
    }

    [Theory]
    [InlineData("get", "set")]
    [InlineData("many", "many")]
    [InlineData("enumerate", "transaction")]
    public async Task An_item_is_guarded_too(string read, string write)
    {
        await _items.SetManyAsync([new("a", 1), new("b", 1)]);
        if (read == "get")
            await _items.TryGetValueAsync("a");
        else if (read == "many")
            await _items.GetManyAsync(["a", "b", "c"]);
        else
            await _items.EnumerateAsync().ToListAsync();

        await SaveAsync();
        await _items.RemoveAsync("a");
        await SaveAsync();
        await _items.ApplyAsync(new Raise());
        await SaveAsync();
        await _items.ClearAsync();
        await SaveAsync();
        await AsOtherAsync(async () => await _items.SetAsync("a", 500));

        await Assert.ThrowsAsync<VersionMismatchException>(SaveAsync);
        await _items.SetAsync("b", 3);
        await _items.OverwriteAsync("a", 3);

        Task SaveAsync() => write switch
        {
            "set" => _items.SetAsync("a", 2).AsTask(),
            "many" => _items.SetManyAsync([new("a", 2), new("b", 2), new("c", 2)]).AsTask(),
            _ => _group.TransactAsync(new GroupTransaction().Set(_items.Reference, "a", 2)).AsTask(),
        };
    }

    [Fact]
    public async Task The_last_items_of_a_long_enumeration_are_guarded()
    {
        foreach (var some in Enumerable.Range(0, 8_200).Chunk(1_000))
            await _items.SetManyAsync(some.Select(number => KeyValuePair.Create($"{number:D4}", 1)));
        await _items.EnumerateAsync().ToListAsync();
        await AsOtherAsync(async () => await _items.SetAsync("8000", 500));

        await Assert.ThrowsAsync<VersionMismatchException>(async () => await _items.SetAsync("8000", 2));
    }

    [Fact]
    public async Task A_replicated_grain_does_not_undo_a_change_of_an_item_that_its_helper_method_has_read()
    {
        var items = new InMemoryReplicationGroup { StrictGrains = true }.GetDictionary<string, int>("items");
        using var request = new Activity("Microsoft.AspNetCore.Hosting.HttpRequestIn").Start();
        var before = await ReadAsync();
        await AsOtherAsync(async () => await items.SetAsync("a", 500));

        await Assert.ThrowsAsync<VersionMismatchException>(async () => await items.SetAsync("a", before + 1));
        await items.SetAsync("a", await ReadAsync() + 1);

        Assert.Equal(501, await ReadAsync());

        async Task<int> ReadAsync() => (await items.TryGetValueAsync("a"))?.Value ?? 0;
    }

    [Fact]
    public async Task An_item_may_expire_after_its_read_but_nobody_else_may_remove_it()
    {
        var clock = new FakeTimeProvider();
        var sessions = new InMemoryReplicationGroup(timeProvider: clock).GetDictionary<string, int>("sessions");
        await sessions.SetAsync("a", 1, timeToLive: TimeSpan.FromHours(1));
        await sessions.TryGetValueAsync("a");

        clock.Advance(TimeSpan.FromHours(1));
        await sessions.SetAsync("a", 2, timeToLive: TimeSpan.FromHours(1));
        await AsOtherAsync(async () => await sessions.RemoveAsync("a"));

        await Assert.ThrowsAsync<VersionMismatchException>(async () => await sessions.SetAsync("a", 3));
    }

    [Fact]
    public async Task A_failed_condition_of_the_application_is_still_a_result()
    {
        var (till, version) = await _till.ReadVersionedAsync();
        await _items.TryGetValueAsync("a");
        await AsOtherAsync(async () => await _group.TransactAsync(
            new GroupTransaction().Apply(_till.Reference, one => one.Add(500)).Set(_items.Reference, "a", 1)));

        var result = await _group.TransactAsync(
            new GroupTransaction().Require(_till.Reference, version).Write(_till.Reference, till).Set(_items.Reference, "a", 2));

        Assert.Equal("till", Assert.Single(result.Conflicts).StateName);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_grain_remembers_the_reads_of_one_call()
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.Options.ConfigureFileLogging = false;
        await using var cluster = builder.Build();
        await cluster.DeployAsync();
        var grain = cluster.Client.GetGrain<ITillGrain>("one");

        await Assert.ThrowsAsync<VersionMismatchException>(() => grain.Reset(reads: true));
        Assert.Equal(500, await grain.Read());

        await grain.Reset(reads: false);
        Assert.Equal(0, await grain.Read());

        await grain.ResetBetweenOwnDeposits();
        Assert.Equal(20, await grain.Read());
    }

    /// <summary>Runs code without the context of the test.</summary>
    internal static Task AsOtherAsync(Func<Task> work)
    {
        using (ExecutionContext.SuppressFlow())
            return Task.Run(work);
    }

    [GenerateSerializer, Alias("WriteAfterRead.Raise")]
    public sealed record Raise : IDictionaryOperation<string, int, bool>
    {
        public bool Apply(IDictionaryItems<string, int> items, in OperationContext context)
        {
            items.Set("a", 4);
            return true;
        }
    }
}

[GenerateSerializer, Alias("Till")]
public sealed class Till
{
    [Id(0)]
    public int Cents { get; set; }

    [Operation]
    public void Add(int cents) => Cents += cents;
}

public interface ITillGrain : IGrainWithStringKey
{
    /// <summary>Writes 0, after another caller has deposited 500.</summary>
    Task Reset(bool reads);

    /// <summary>Starts 20 deposits of 1, a write of 0, and 20 more deposits, without waiting in between.</summary>
    Task ResetBetweenOwnDeposits();

    Task<int> Read();
}

public sealed class TillGrain([ReplicatedState("till")] IReplicatedState<Till> till) : Grain, ITillGrain
{
    public async Task Reset(bool reads)
    {
        if (reads)
            await Read();
        await WriteAfterReadTests.AsOtherAsync(async () => await till.ApplyAsync(one => one.Add(500)));
        await till.WriteAsync(new());
    }

    public async Task ResetBetweenOwnDeposits()
    {
        await till.ReadAsync();
        await Task.WhenAll(Enumerable.Range(0, 41).Select(
            Task (step) => step == 20 ? till.WriteAsync(new()).AsTask() : till.ApplyAsync(one => one.Add(1)).AsTask()));
    }

    public async Task<int> Read() => (await till.ReadAsync()).Cents;
}
