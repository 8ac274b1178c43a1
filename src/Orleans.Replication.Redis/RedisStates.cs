using System.Globalization;
using System.Net;
using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Persistence;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;
using Orleans.Storage;
using StackExchange.Redis;

namespace Orleans.Replication.Redis;

/// <summary>
/// Reads the states of Orleans' Redis provider. Each is a hash with the fields "etag" and "data", under a key that starts with
/// <c>SERVICE/state/</c>. A cleared state has empty data, or no key.
/// </summary>
internal sealed class RedisStates : IOldStates, IDisposable
{
    private const int PageKeys = 500;

    /// <summary>The number of values that are requested at once. Each may be large.</summary>
    private const int ParallelReads = 64;

    private readonly RedisStorageOptions _options;
    private readonly byte[] _prefix;
    private readonly Lock _lock = new();
    private Task<(IConnectionMultiplexer Multiplexer, bool IsShared)>? _connecting;

    /// <exception cref="OrleansConfigurationException">The options have no address, or keys of an unknown format.</exception>
    public RedisStates(RedisStorageOptions options, string serviceId)
    {
        (_options, ServiceId, _prefix) = (options, serviceId, Encoding.UTF8.GetBytes($"{serviceId}/state/"));
        if (options.ConfigurationOptions is null && options.CreateMultiplexer == new RedisStorageOptions().CreateMultiplexer)
            throw new OrleansConfigurationException("The move from Redis has no address. Set ConfigurationOptions or CreateMultiplexer.");
        Address = options.ConfigurationOptions is { } known
            ? $"{string.Join(',', known.EndPoints.Select(EndPointCollection.ToString).Order(StringComparer.Ordinal))}"
            + $"/{known.ServiceName}/{known.DefaultDatabase ?? 0}"
            : "";
        KeyFormat = options.GetStorageKey is not { } custom
            ? OldKeys.Redis
            : new[] { OldKeys.Redis, OldKeys.RedisByGrain }.FirstOrDefault(format => Fits(custom, format)) ?? throw new OrleansConfigurationException(
                $"The move from Redis cannot find the keys of this {nameof(RedisStorageOptions.GetStorageKey)}. It knows Orleans' default "
                + $"keys, and those of UseGetRedisKeyIgnoringGrainType, for the service '{serviceId}'. Rename the keys in Redis first.");
    }

    public string KeyFormat { get; }

    public string ServiceId { get; }

    public string Address { get; }

    public IGrainStorageSerializer Serializer => _options.GrainStorageSerializer;

    public async Task<byte[]?> FindAsync(byte[] key, CancellationToken cancellationToken)
    {
        var database = (await ConnectAsync(cancellationToken).ConfigureAwait(false)).GetDatabase();

        // A replica may be behind, or may have started without its data.
        var data = await database.HashGetAsync((byte[])[.. _prefix, .. key], "data", CommandFlags.DemandMaster)
            .WaitAsync(cancellationToken).ConfigureAwait(false);
        return data.IsNullOrEmpty ? null : (byte[]?)data;
    }

    /// <remarks>The cursor is the address of a server, and the cursor of its SCAN.</remarks>
    public async IAsyncEnumerable<OldRow> ScanAsync(string cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var (page, here) in ScanKeysAsync(_prefix, cursor, cancellationToken).ConfigureAwait(false))
        {
            foreach (var keys in page.Chunk(ParallelReads))
            {
                foreach (var row in await Task.WhenAll(
                    keys.Select(key => ReadAsync(key[_prefix.Length..], here, cancellationToken))).ConfigureAwait(false))
                    yield return row;
            }
        }
    }

    /// <remarks>Finds only the default key prefixes of Orleans' providers for Redis.</remarks>
    public async Task<bool> HasOtherDataAsync(CancellationToken cancellationToken)
    {
        return await HasAsync("journaling").ConfigureAwait(false) || await HasAsync("streaming/").ConfigureAwait(false);

        ValueTask<bool> HasAsync(string kind) => ScanKeysAsync(Encoding.UTF8.GetBytes($"{ServiceId}/{kind}"), "", cancellationToken)
            .AnyAsync(page => page.Keys.Length > 0, cancellationToken);
    }

    public async Task<long> CountRemindersAsync(CancellationToken cancellationToken) =>
        await (await ConnectAsync(cancellationToken).ConfigureAwait(false)).GetDatabase()
            .SortedSetLengthAsync($"{ServiceId}/reminders", flags: CommandFlags.DemandMaster).WaitAsync(cancellationToken).ConfigureAwait(false);

    /// <remarks>The setting of the move may lack the option, so this also looks at the first keys.</remarks>
    public async IAsyncEnumerable<string> FindNotesAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var database = (await ConnectAsync(cancellationToken).ConfigureAwait(false)).GetDatabase();
        var sample = await ScanKeysAsync(_prefix, "", cancellationToken).SelectMany(page => page.Keys).Take(PageKeys)
            .ToListAsync(cancellationToken).ConfigureAwait(false);
        if (_options.EntryExpiry is not null || await AnyExpiresAsync(sample).ConfigureAwait(false))
        {
            yield return "States expire in Redis (EntryExpiry). That ends with the move: a state then stays until its grain "
                + "clears it. Declare a period with ExpireState, or use a reminder.";
        }

        if (await AnyExpiresAsync([Encoding.UTF8.GetBytes($"{ServiceId}/reminders")]).ConfigureAwait(false))
            yield return "Reminders expire in Redis (EntryExpiry). That ends with their move: a "
                + "reminder then ticks until it is removed.";

        async Task<bool> AnyExpiresAsync(List<byte[]> keys) => Array.Exists(
            await Task.WhenAll(keys.Select(key => database.KeyTimeToLiveAsync(key, CommandFlags.DemandMaster)))
                .WaitAsync(cancellationToken).ConfigureAwait(false),
            left => left is not null);
    }

    public void Dispose()
    {
        if (_connecting is { IsCompletedSuccessfully: true, Result: (var multiplexer, false) })
            multiplexer.Dispose();
    }

    private static byte[] Escape(byte character) => "*?[]\\"u8.Contains(character) ? [(byte)'\\', character] : [character];

    private bool Fits(Func<string, GrainId, RedisKey> keyOf, string format) =>
        new StateId[] { new(GrainId.Create("cart", "7"), "items"), new(GrainId.Create("Order`1[[int]]", "Ä/{b}+c"), "State/2") }
            .All(state => keyOf(state.Name, state.Grain) == (RedisKey)(byte[])[.. _prefix, .. OldKeys.Of(format, state)]);

    private async IAsyncEnumerable<(byte[][] Keys, string Cursor)> ScanKeysAsync(
        byte[] prefix, string cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var connection = await ConnectAsync(cancellationToken).ConfigureAwait(false);
        var servers = await FindPrimariesAsync(connection).WaitAsync(cancellationToken).ConfigureAwait(false);
        var parts = cursor.Split(' ');
        var resumed = servers.FindIndex(server => EndPointCollection.ToString(server) == parts[0]);
        byte[] pattern = [.. prefix.SelectMany(Escape), (byte)'*'];
        for (var i = Math.Max(0, resumed); i < servers.Count; i++)
        {
            var (server, position) = (connection.GetServer(servers[i]), i == resumed ? parts[1] : "0");
            do
            {
                var here = $"{EndPointCollection.ToString(servers[i])} {position}";
                object[] arguments = [position, "MATCH", pattern, "COUNT", PageKeys.ToString(CultureInfo.InvariantCulture)];
                var page = await server.ExecuteAsync(connection.GetDatabase().Database, "SCAN", arguments, CommandFlags.DemandMaster)
                    .WaitAsync(cancellationToken).ConfigureAwait(false);
                position = (string)page[0]!;
                yield return ((byte[][])page[1]!, here);
            }
            while (position != "0");
        }
    }

    private async Task<OldRow> ReadAsync(byte[] key, string cursor, CancellationToken cancellationToken)
    {
        try
        {
            return new(key, await FindAsync(key, cancellationToken).ConfigureAwait(false), cursor);
        }
        catch (RedisServerException error) when (error.Message.StartsWith("WRONGTYPE", StringComparison.Ordinal))
        {
            return new(key, null, cursor, "The key is not a hash, so Orleans has not written it. Rename or delete it in Redis.");
        }
    }

    /// <summary>Returns every server with keys, also one that is down. A scan must fail without it.</summary>
    private async Task<List<EndPoint>> FindPrimariesAsync(IConnectionMultiplexer connection)
    {
        var any = await connection.GetDatabase().IdentifyEndpointAsync(_prefix, CommandFlags.DemandMaster).ConfigureAwait(false)
            ?? throw new IOException("Redis has no connected primary.");
        if (connection.GetServer(any) is not { ServerType: ServerType.Cluster } member)
            return [any];

        // The client refuses CLUSTER NODES without allowAdmin, but sends it itself when it reads its configuration.
        await connection.ConfigureAsync().ConfigureAwait(false);
        var cluster = member.ClusterConfiguration
            ?? throw new IOException("Redis has not listed the nodes of its cluster.");
        return [.. cluster.Nodes.Where(node => !node.IsReplica && node.Slots.Count > 0).Select(node => node.EndPoint!)
            .OrderBy(EndPointCollection.ToString, StringComparer.Ordinal)];
    }

    private async Task<IConnectionMultiplexer> ConnectAsync(CancellationToken cancellationToken)
    {
        Task<(IConnectionMultiplexer Multiplexer, bool IsShared)> connecting;
        lock (_lock)
        {
            if (_connecting is not { IsFaulted: false, IsCanceled: false })
                _connecting = Task.Run(() => _options.CreateMultiplexer(_options), CancellationToken.None);
            connecting = _connecting;
        }

        return (await connecting.WaitAsync(cancellationToken).ConfigureAwait(false)).Multiplexer;
    }
}
