using System.Buffers.Binary;
using System.Text;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;
using RocksDbSharp;

namespace Orleans.Replication.Raft.Upgrade.Format1;

/// <summary>
/// Converts a state of format 1 into a new database, record by record. Every record keeps its version, and the position keeps
/// the number of commands. So etags stay valid, and continue to grow. Sessions, hashes and members are left out, because they
/// belong to the processes of the former cluster.
/// </summary>
internal static class Format1State
{
    private const byte PositionVersion = 1;
    private const int PositionBytes = 1 + (4 * sizeof(long));
    private const int VersionBytes = sizeof(long);
    private const int BatchBytes = 4 << 20;

    /// <summary>Reads the position of a state in format 1.</summary>
    /// <returns>Null if the state is empty or has another format.</returns>
    /// <exception cref="RaftStorageException">The database is damaged.</exception>
    public static AppliedPosition? ReadPosition(string state)
    {
        if (Database.Read(state, StateKeys.Position.ToArray()) is not ([PositionVersion, ..] and { Length: PositionBytes } bytes))
            return null;
        var (index, term) = (Number(0), Number(1));
        return new AppliedPosition(index, term, Number(2), new DateTimeOffset(Number(3), TimeSpan.Zero)) { LastCommands = new(index, term) };

        long Number(int place) => BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(1 + (place * sizeof(long))));
    }

    /// <summary>If the state of an unpacked backup has format 1, replaces it by its conversion. Needs space for both.</summary>
    /// <returns>The reason why the state cannot be read; null on success, and for other formats.</returns>
    public static string? ConvertUnpacked(string folder, CancellationToken cancellationToken)
    {
        try
        {
            if (ReadPosition(folder) is not { } position)
                return null;
            var old = Directory.CreateDirectory(Path.Combine(folder, "format-1-" + Guid.NewGuid().ToString("N"))).FullName;
            foreach (var file in Directory.GetFiles(folder))
                Renames.MoveFile(file, Path.Combine(old, Path.GetFileName(file)));
            Convert(old, position, folder, cancellationToken);
            HeldFiles.DeleteFolder(old);
            return null;
        }
        catch (RaftStorageException e)
        {
            return $"The state in the backup: {e.Message}";
        }
    }

    /// <summary>Writes the conversion of a state into a folder without a database. Does not change the source.</summary>
    /// <returns>The names of the silo's tables that have records in the source.</returns>
    /// <exception cref="RaftStorageException">The source is damaged.</exception>
    public static IReadOnlyList<string> Convert(string source, AppliedPosition position, string target, CancellationToken cancellationToken)
    {
        var isOfSilo = new Dictionary<string, bool>(StringComparer.Ordinal);
        var database = Database.Open(target);
        try
        {
            using var batch = new WriteBatch();
            var bytes = 0L;
            Database.ReadAll(source, (oldKey, oldValue) =>
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (ConvertRecord(oldKey, oldValue, isOfSilo) is not var (key, value))
                    return;
                batch.Put(key.AsSpan(), value.AsSpan());
                bytes += key.Length + value.Length;
                if (bytes < BatchBytes)
                    return;
                database.Write(batch);
                batch.Clear();
                bytes = 0;
            });

            var encoded = new byte[AppliedPosition.EncodedBytes];
            position.Encode(encoded);
            batch.Put(StateKeys.Position, encoded.AsSpan());
            database.Write(batch);
            database.Flush();
        }
        finally
        {
            database.Release();
        }

        return [.. isOfSilo.Where(table => table.Value).Select(table => table.Key)];
    }

    /// <returns>Null if the record is left out.</returns>
    private static (byte[] Key, byte[] Value)? ConvertRecord(byte[] key, byte[] value, Dictionary<string, bool> isOfSilo)
    {
        if (StateKeys.IsOfGroup(key) || StateKeys.IsSession(key) || StateKeys.IsResult(key))
            return null;
        if (StateKeys.TableOf(key) is not { } table || value.Length < VersionBytes)
            throw RaftStorageException.Damage($"The key {Describe(key)} does not belong to a record of format 1.");
        if (!Format1Records.IsSiloTable(table))
            return (key, value);

        // A group without Orleans may have its own table with the same name. Its records have another layout, and are copied.
        var name = Encoding.UTF8.GetBytes(table);
        var fits = Format1Records.TryConvert(
            table, key.AsMemory(StateKeys.TablePrefixBytes(name.Length)), value.AsMemory(VersionBytes), out var converted);
        if (!isOfSilo.TryAdd(table, fits) && isOfSilo[table] != fits)
            throw RaftStorageException.Damage($"Only some records of table '{table}' have the layout of format 1. See the key {Describe(key)}.");
        if (!fits)
            return (key, value);
        return converted is var (newKey, newValue) ? (StateKeys.Record(name, newKey), [.. value.AsSpan(0, VersionBytes), .. newValue]) : null;
    }

    private static string Describe(byte[] key) => System.Convert.ToHexString(key.AsSpan(0, Math.Min(key.Length, 64)));
}
