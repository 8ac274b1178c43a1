using System.Data.Common;
using System.Globalization;
using System.Runtime.CompilerServices;
using Orleans.Configuration;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.AdoNet;

/// <summary>
/// Reads the table <c>OrleansStorage</c>, with one query that has no dialect. It selects a range of <c>GrainIdHash</c>, which is the
/// first column of the table's only index. The column <c>GrainTypeString</c> has the name of the state, not the type of the grain.
/// </summary>
internal sealed class AdoNetStates : IOldStates, IDisposable
{
    /// <summary>A scan adapts the width of its ranges, so that each has about this many rows.</summary>
    private const int RangeRows = 1000;

    private const long FirstWidth = 1 << 12;

    /// <summary>The keys with which the drivers name a server, a database or a schema.</summary>
    private static readonly string[] AddressKeys =
        ["Host", "Server", "Data Source", "DataSource", "Address", "Addr", "Port", "Database", "Initial Catalog", "Search Path", "Filename"];

    private readonly DbDataSource _source;
    private readonly bool _ownsSource;
    private readonly char _marker;
    private readonly AdoNetRowKeys _keys;

    /// <exception cref="OrleansConfigurationException">The options have no database, or the application lacks its driver.</exception>
    public AdoNetStates(AdoNetGrainStorageOptions options, string serviceId, string provider)
    {
        if (options.DataSource is null == string.IsNullOrWhiteSpace(options.ConnectionString))
            throw new OrleansConfigurationException("The move from the database needs either ConnectionString or DataSource.");
        (ServiceId, Serializer, _marker) = (serviceId, options.GrainStorageSerializer, Drivers.MarkerOf(options.Invariant));
        (_source, _ownsSource) = (
            options.DataSource ?? Drivers.Find(options.Invariant).CreateDataSource(options.ConnectionString!),
            options.DataSource is null);
        var settings = new DbConnectionStringBuilder { ConnectionString = _source.ConnectionString };
        Address = string.Join(';', AddressKeys.Where(settings.ContainsKey).Select(key => settings[key]));
        _keys = new(options.HashPicker ?? new StorageHasherPicker([new OrleansDefaultHasher()]), serviceId, provider);
    }

    public string KeyFormat => OldKeys.AdoNet;

    public string ServiceId { get; }

    public string Address { get; }

    public IGrainStorageSerializer Serializer { get; }

    public async Task<byte[]?> FindAsync(byte[] key, CancellationToken cancellationToken)
    {
        var (stateName, grainKey) = OldKeys.ReadRow(key);
        var hash = _keys.HashOf(stateName, grainKey);
        var rows = await ReadAsync(hash, hash, cancellationToken).Where(row => row.Problem is null && row.Key.AsSpan().SequenceEqual(key))
            .ToListAsync(cancellationToken).ConfigureAwait(false);
        return rows.Count > 1
            ? throw new InvalidDataException($"OrleansStorage has the {OldRow.Describe(key)} {rows.Count} times. Delete all but one.")
            : rows.FirstOrDefault()?.Payload;
    }

    /// <remarks>The cursor is the first hash of a range.</remarks>
    public async IAsyncEnumerable<OldRow> ScanAsync(string cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var first = cursor.Length == 0 ? int.MinValue : long.Parse(cursor, CultureInfo.InvariantCulture);
        for (var width = FirstWidth; first <= int.MaxValue;)
        {
            // The rows of a range are handled while its reader is open, so that only a few large ones are in memory.
            var (last, rows) = (Math.Min(int.MaxValue, first + width - 1), 0);
            HashSet<IdSpan> keys = [];
            await foreach (var row in ReadAsync((int)first, (int)last, cancellationToken).ConfigureAwait(false))
            {
                rows++;
                yield return row.Problem is not null || keys.Add(new(row.Key))
                    ? row
                    : row with { Problem = "OrleansStorage has it twice. Delete one." };
            }

            (first, width) = (last + 1, Math.Clamp(width * RangeRows / Math.Max(rows, 1), Math.Max(1, width / 4), width * 4));
        }
    }

    public async Task<long> CountRemindersAsync(CancellationToken cancellationToken)
    {
        var connection = await _source.OpenConnectionAsync(cancellationToken).ConfigureAwait(false);
        await using var closing = connection.ConfigureAwait(false);
        using var command = connection.CreateCommand();
        command.CommandText = $"SELECT COUNT(*) FROM OrleansRemindersTable WHERE ServiceId = {_marker}ServiceId";
        AddParameters(command, ("ServiceId", ServiceId));
        try
        {
            return Convert.ToInt64(await command.ExecuteScalarAsync(cancellationToken).ConfigureAwait(false), CultureInfo.InvariantCulture);
        }
        catch (DbException error) when (!error.IsTransient && connection.State == System.Data.ConnectionState.Open
            && MeansNoReminders(error))
        {
            return 0;
        }
    }

    /// <summary>
    /// True if the table is missing, or is not for this user. Drivers share no code for that, and that of SQL Server
    /// never sets <see cref="DbException.IsTransient"/>. But each database names the table then, or uses an SQLSTATE of
    /// class 42. A time-out, a deadlock or a cancelled query does neither. Oracle only has its own number.
    /// </summary>
    public static bool MeansNoReminders(DbException error) => error.SqlState is ['4', '2', ..]
        || error.Message.Contains("OrleansRemindersTable", StringComparison.OrdinalIgnoreCase)
        || error.Message.Contains("ORA-00942", StringComparison.Ordinal);

    public void Dispose()
    {
        if (_ownsSource)
            _source.Dispose();
    }

    private static void AddParameters(DbCommand command, params (string Name, object Value)[] values)
    {
        foreach (var (name, value) in values)
        {
            var parameter = command.CreateParameter();
            (parameter.ParameterName, parameter.Value) = (name, value);
            command.Parameters.Add(parameter);
        }
    }

    /// <remarks>Drivers differ in the types that they return for numbers.</remarks>
    private static long NumberOf(DbDataReader reader, int column) => Convert.ToInt64(reader.GetValue(column), CultureInfo.InvariantCulture);

    private async IAsyncEnumerable<OldRow> ReadAsync(int first, int last, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var connection = await _source.OpenConnectionAsync(cancellationToken).ConfigureAwait(false);
        await using var closing = connection.ConfigureAwait(false);
        using var command = connection.CreateCommand();
        command.CommandText = "SELECT GrainTypeString, GrainTypeHash, GrainIdHash, GrainIdN0, GrainIdN1, GrainIdExtensionString, PayloadBinary "
            + $"FROM OrleansStorage WHERE GrainIdHash >= {_marker}FirstHash AND GrainIdHash <= {_marker}LastHash AND ServiceId = {_marker}ServiceId";
        AddParameters(command, ("FirstHash", first), ("LastHash", last), ("ServiceId", ServiceId));
        var reader = await command.ExecuteReaderAsync(cancellationToken).ConfigureAwait(false);
        await using var ending = reader.ConfigureAwait(false);
        var cursor = first.ToString(CultureInfo.InvariantCulture);
        while (await reader.ReadAsync(cancellationToken).ConfigureAwait(false))
        {
            foreach (var row in ToRows(reader, cursor))
                yield return row;
        }
    }

    /// <summary>Returns the row once for each grain key that reads it. Nothing shows which of them has written it.</summary>
    private IEnumerable<OldRow> ToRows(DbDataReader reader, string cursor)
    {
        var (name, first, second) = (reader.GetString(0), NumberOf(reader, 3), NumberOf(reader, 4));
        var (extension, payload) = (reader.GetValue(5) as string, reader.GetValue(6) as byte[]);
        var keys = _keys.FindKeys(name, (int)NumberOf(reader, 1), (int)NumberOf(reader, 2), first, second, extension).Distinct().ToList();
        return keys.Select(key => new OldRow(OldKeys.OfRow(name, key), payload, cursor) { HasTwin = keys.Count > 1 })
            .DefaultIfEmpty(new(
                OldKeys.OfRow(name, string.Create(CultureInfo.InvariantCulture, $"{first},{second},{extension}")),
                null,
                cursor,
                "Its hashes do not fit its key. Give the move the HashPicker of the old provider. "
                + "If that provider could not read the row either, delete it."));
    }
}
