using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Hosting;

/// <summary>The only list of the kinds of data. A new kind needs its folder, and one line here (docs/internals/kinds.md).</summary>
internal static class BuiltInKinds
{
    public static DataKind[] Create() =>
    [
        new Providers.Storage.StorageKind(),
        new Providers.States.StateKind(),
        new Providers.Reminders.ReminderKind(),
        new Providers.Journals.JournalKind(),
        new Providers.Transactions.TransactionKind(),
        new Providers.DurableJournals.DurableJournalKind(),
        new Providers.States.Collections.DictionaryKind(),
        new Providers.States.Collections.LogKind(),
        new Providers.Streams.StreamKind(),
        new Providers.States.Leased.ReadLeaseKind(),
    ];
}
