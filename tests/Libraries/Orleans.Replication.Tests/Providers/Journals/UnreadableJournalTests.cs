using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Silos;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <summary>Journaled grains on a silo whose code cannot read one of the events, as after a class was renamed.</summary>
public sealed class UnreadableJournalTests
{
    [Fact]
    public async Task A_grain_with_an_unreadable_journal_answers_every_call_with_an_error_until_it_is_readable()
    {
        var code = new Code();
        await using var cluster = await TestSilos.CreateAsync(1, silo => WithJournals(silo, code));
        var ledger = await BookAsync(cluster);
        await UseOldCodeAsync(code, ledger);

        foreach (var call in (Func<Task>[])[
            ledger.LookAsync, ledger.ReadAsync, () => ledger.BookAsync(1), () => ledger.BookAllAsync([1, 2]), () => ledger.TryBookAsync(1), () => ledger.AmountsAsync(0, 1)])
        {
            var error = await Assert.ThrowsAsync<UnreadableRecordException>(call);
            Assert.Contains("event 2 ", error.Message, StringComparison.Ordinal);
        }

        code.IsOld = false;
        await Wait.UntilAsync("an activation that can read the journal", async () => await Record.ExceptionAsync(ledger.LookAsync) is null);
        Assert.Equal((105, "Касса", 3), await ledger.LookAsync());
        await ledger.BookAsync(1);
        Assert.Equal((106, "Касса", 4), await ledger.ReadAsync());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_unreadable_journal_can_be_cleared()
    {
        var code = new Code();
        await using var cluster = await TestSilos.CreateAsync(1, silo => WithJournals(silo, code));
        var ledger = await BookAsync(cluster);
        await UseOldCodeAsync(code, ledger);

        await ledger.ClearAsync();
        Assert.Equal((0, "", 0), await ledger.LookAsync());
        await ledger.BookAsync(7);
        Assert.Equal((7, "", 1), await ledger.ReadAsync());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task An_activation_that_receives_an_unreadable_event_does_not_answer_from_earlier_events()
    {
        await using var cluster = await TestSilos.CreateAsync(3, silo =>
        {
            // The silos are built at the same time, in any order.
            var code = new Code();
            silo.Services.AddSingleton(code);
            WithJournals(silo, code);
        });
        var instances = Enumerable.Range(0, 3).Select(silo => cluster.Grains(silo).GetGrain<IReplicatedLedgerGrain>("1")).ToArray();
        foreach (var instance in instances)
            await instance.LookAsync();
        cluster.Services(2).GetRequiredService<Code>().IsOld = true;

        await instances[0].BookAsync(100);
        await instances[0].NameAsync("Касса");
        await Wait.UntilAsync("an error from the silo with the old code", async () => await Record.ExceptionAsync(instances[2].LookAsync) is UnreadableRecordException);
        await Assert.ThrowsAsync<UnreadableRecordException>(() => instances[2].BookAsync(1));
        Assert.Equal((100, "Касса", 2), await instances[1].ReadAsync());

        // Cleared by another instance, it can be read again.
        await instances[1].ClearAsync();
        await Wait.UntilAsync("the cleared journal", async () => await Record.ExceptionAsync(instances[2].LookAsync) is null && await instances[2].LookAsync() == (0, "", 0));
    }

    private static async Task<ILedgerGrain> BookAsync(TestSilos cluster)
    {
        var ledger = cluster.Grains(0).GetGrain<ILedgerGrain>("1", typeof(LedgerGrain).FullName);
        await ledger.BookAsync(100);
        await ledger.NameAsync("Касса");
        await ledger.BookAsync(5);
        return ledger;
    }

    private static Task UseOldCodeAsync(Code code, ILedgerGrain ledger)
    {
        code.IsOld = true;
        return ledger.LeaveAsync();
    }

    private static void WithJournals(ISiloBuilder silo, Code code) =>
        silo.AddRaftLogConsistencyProvider(LedgerGrain.ProviderName, options => options.GrainStorageSerializer = code);

    /// <summary>A serializer of code that knows all events, or of older code, in which <see cref="Named"/> does not exist.</summary>
    private sealed class Code : IGrainStorageSerializer
    {
        private readonly OrleansGrainStorageSerializer _serializer = new(SiloServices.Serializer);

        public bool IsOld { get; set; }

        public BinaryData Serialize<T>(T? input) => _serializer.Serialize(input);

        public T? Deserialize<T>(BinaryData input) => _serializer.Deserialize<T>(input) is var value && IsOld && value is Named
            ? throw new TypeLoadException("There is no type 'Named'.")
            : value;
    }
}
