using System.Text;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Reads the rows that a grain storage provider of Orleans has written for one service. Never writes.</summary>
internal interface IOldStates
{
    /// <summary>A format of <see cref="OldKeys"/>.</summary>
    string KeyFormat { get; }

    string ServiceId { get; }

    /// <summary>The servers and the database, without a user or a password; empty if they are unknown.</summary>
    string Address { get; }

    /// <summary>The serializer with which the old provider has written the rows.</summary>
    IGrainStorageSerializer Serializer { get; }

    /// <summary>Returns the payload of a row; null if the row does not exist, or was cleared. Throws if the store is down.</summary>
    Task<byte[]?> FindAsync(byte[] key, CancellationToken cancellationToken);

    /// <summary>Returns each row that exists during the whole scan at least once, with limited memory.</summary>
    /// <param name="cursor">An <see cref="OldRow.Cursor"/>; empty for all rows.</param>
    IAsyncEnumerable<OldRow> ScanAsync(string cursor, CancellationToken cancellationToken);

    /// <summary>Counts the reminders that Orleans keeps for the service in the same database.</summary>
    Task<long> CountRemindersAsync(CancellationToken cancellationToken) => Task.FromResult(0L);

    /// <summary>True if Orleans also keeps events of streams there, or journals of durable grains or jobs.</summary>
    Task<bool> HasOtherDataAsync(CancellationToken cancellationToken) => Task.FromResult(false);

    /// <inheritdoc cref="StoreRehearsal.Notes"/>
    IAsyncEnumerable<string> FindNotesAsync(CancellationToken cancellationToken) => AsyncEnumerable.Empty<string>();
}

/// <summary>A row of the old store.</summary>
/// <param name="Key">Its key in the format of <see cref="OldKeys"/>.</param>
/// <param name="Payload">The serialized state; null if it was cleared.</param>
/// <param name="Cursor">A scan from here returns this row and all later ones, and maybe some earlier ones.</param>
/// <param name="Problem">Why the row cannot be used; null if it can.</param>
internal sealed record OldRow(byte[] Key, byte[]? Payload, string Cursor = "", string? Problem = null)
{
    /// <summary>True if a scan also returns the row under <see cref="OldKeys.TwinOf"/>.</summary>
    public bool HasTwin { get; init; }

    public static string Describe(byte[] key) => $"row '{Encoding.UTF8.GetString(key)}'";
}
