using System.Text;
using Orleans.Replication.Raft;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Tables;

/// <summary>The owners of the records in the tables of the providers. Works without a silo, for example on a backup.</summary>
/// <remarks><see cref="ProviderTable{TCommand}"/> lists the keys.</remarks>
internal static class RecordOwners
{
    private const string DurableJournals = "durable-journals";
    private const byte JournalHeader = 1;
    private const byte JournalProperties = 2;
    private const byte JournalSegment = 3;

    private static readonly Dictionary<string, IGrainTable> Known = new(StringComparer.Ordinal)
    {
        ["states"] = new Layout(key => OfState(key, provider: string.Empty, skipped: 0)),
        [ICollectionsTable.TableName] = new Layout(key => OfState(key, provider: string.Empty, skipped: 0)),
        ["grain-storage"] = new Layout(OfProviderState),
        ["transactions"] = new Layout(OfProviderState),
        ["journals"] = new Layout(OfJournal),
        ["reminders"] = new Layout(OfReminder),
        [DurableJournals] = new Layout(OfDurableJournal),
    };

    private delegate RecordOwner Decode(ReadOnlySpan<byte> key);

    /// <summary>Returns null for a table whose records do not belong to grains, and for a user's table.</summary>
    public static IGrainTable? Of(string table) => Known.GetValueOrDefault(table);

    /// <summary>Returns null for a table that does not declare the grains of its records.</summary>
    public static IGrainTable? Of(IReplicatedTable table) => table as IGrainTable ?? Of(table.Name);

    /// <summary>Returns the prefixes of all records that belong together with this one, and whether each is a whole key.</summary>
    /// <param name="table">The table.</param>
    /// <param name="key">The key of a record.</param>
    /// <param name="owner">Its owner.</param>
    public static IReadOnlyList<(byte[] Prefix, bool IsKey)> UnitOf(string table, ReadOnlySpan<byte> key, RecordOwner owner)
    {
        if (table != DurableJournals)
            return [(key[..owner.UnitBytes].ToArray(), false)];

        // The headers of all journals come first, so that journals can be listed without their segments.
        var id = Encoding.UTF8.GetBytes(owner.Name);
        return
        [
            (FieldWriter.Key().Text(owner.Provider).Byte(JournalHeader).Rest(id).ToArray(), true),
            (FieldWriter.Key().Text(owner.Provider).Byte(JournalProperties).Rest(id).ToArray(), true),
            (FieldWriter.Key().Text(owner.Provider).Byte(JournalSegment).Bytes(id).ToArray(), false),
        ];
    }

    /// <summary>
    /// The grain that decides the shard of a durable journal. The id of a grain's journal is the grain id. This rule must never
    /// change: existing journals would be in the wrong shard.
    /// </summary>
    public static GrainId OfJournalId(string id) => GrainId.TryParse(id, out var grain) ? grain : GrainId.Create("journal", id);

    private static RecordOwner OfProviderState(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var provider = reader.Text();
        return OfState(key, provider, key.Length - reader.Left);
    }

    private static RecordOwner OfState(ReadOnlySpan<byte> key, string provider, int skipped)
    {
        var reader = FieldReader.Key(key[skipped..]);
        return new(reader.Grain(), provider, reader.Text(), key.Length - reader.Left);
    }

    private static RecordOwner OfJournal(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var provider = reader.Text();
        return new(reader.Grain(), provider, string.Empty, key.Length - reader.Left);
    }

    /// <summary>The provider of a reminder is its service id.</summary>
    private static RecordOwner OfReminder(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var service = reader.Text();
        reader.UInt32();
        return OfState(key, service, key.Length - reader.Left);
    }

    /// <summary>The name of a durable journal is its id.</summary>
    private static RecordOwner OfDurableJournal(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var provider = reader.Text();
        var id = reader.Byte() == JournalSegment ? reader.Text() : Encoding.UTF8.GetString(key[^reader.Left..]);
        return new(OfJournalId(id), provider, id, UnitBytes: 0);
    }

    private sealed class Layout(Decode decode) : IGrainTable
    {
        public RecordOwner? FindOwner(ReadOnlySpan<byte> key)
        {
            try
            {
                return decode(key);
            }
            catch (Exception error) when (error is UnreadableStateException or ArgumentException)
            {
                return null;
            }
        }
    }
}
