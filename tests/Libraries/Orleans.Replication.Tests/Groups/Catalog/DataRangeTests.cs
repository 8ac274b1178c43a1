using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Transactions;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Catalog;

/// <summary>The catalog is below the providers, so it repeats the names of their tables and the start of their keys.</summary>
public sealed class DataRangeTests
{
    private static readonly Dictionary<string, (string Table, Func<string, GrainId, string, byte[]> Key)> Providers = new()
    {
        ["states/p"] = (StatesTable.TableName, (_, grain, state) => StateKey.Encode(grain, state)),
        ["storage/p"] = (GrainStorageTable.TableName, GrainStorageTable.Key),
        ["transactions/p"] = (TransactionStateTable.TableName, TransactionStateTable.Header),
        ["journals/p"] = (JournalTable.TableName, (provider, grain, _) => JournalTable.Header(provider, grain)),
    };

    public static TheoryData<string> Names => new(Providers.Keys);

    [Theory, MemberData(nameof(Names))]
    public void A_range_has_the_keys_of_its_provider_grain_type_and_state_and_no_others(string name)
    {
        var (table, key) = Providers[name];
        var isJournal = table == JournalTable.TableName;
        var range = DataRange.Of(name, "map`1", isJournal ? "" : "s")!;
        var grain = GrainId.Create("map`1[[int]]", "k");

        Assert.Equal(table, range.Table);
        Assert.True(range.Contains(key("p", grain, "s")));
        Assert.True(DataRange.Of(name)!.Contains(key("p", grain, "s")));
        Assert.False(range.Contains(key("p", GrainId.Create("map`12", "k"), "s")));
        Assert.False(range.Contains(key("p", grain, "s").AsSpan(0, 6)));
        Assert.Equal(isJournal, range.Contains(key("p", grain, "s2")));
        Assert.Equal(table == StatesTable.TableName, DataRange.Of(name)!.Contains(key("p2", grain, "s")));
    }

    [Fact]
    public void The_range_of_the_reminders_is_their_table() => Assert.Equal(ReminderStateTable.TableName, DataRange.Of("reminders")!.Table);
}
