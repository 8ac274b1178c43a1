using System.Diagnostics;
using System.Text;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Npgsql;
using Orleans.Concurrency;
using Orleans.Configuration;
using Orleans.Placement;
using Orleans.Providers;
using Orleans.Replication.Benchmarks.Growth;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Storage;

namespace Orleans.Replication.Benchmarks.Indexes;

/// <summary>A state of about 1 KiB as JSON.</summary>
[GenerateSerializer]
internal sealed class Profile
{
    public const string Indexed = "profile";
    public const string Plain = "plainprofile";

    /// <summary>Silos with this environment variable declare <see cref="ByEmail"/>.</summary>
    public const string IndexVariable = "BENCH_INDEX";

    /// <summary>Silos with this environment variable declare <see cref="Feed"/>.</summary>
    public const string FeedVariable = "BENCH_FEED";

    /// <summary>The environment variable with the connection string of PostgreSQL.</summary>
    public const string DatabaseVariable = "BENCH_POSTGRES";

    public static readonly StateIndex<Profile, string> ByEmail = new("email", Indexed, "state", profile => profile.Email);

    public static readonly StateFeed<Profile> Feed = new("profiles", Indexed, "state");

    [Id(0)]
    public string Email { get; set; } = "";

    [Id(1)]
    public string Notes { get; set; } = "";

    /// <summary>The addresses have another order than the grains.</summary>
    public static string EmailOf(int key, int change = 0) => $"{(uint)key * 2654435761:x8}.{change:x8}@example.org";

    public static Profile Of(int key, int change = 0)
    {
        var notes = new byte[630];
        Random.Shared.NextBytes(notes);
        return new() { Email = EmailOf(key, change), Notes = Convert.ToBase64String(notes) };
    }
}

internal interface IProfileGrain : IGrainWithStringKey
{
    Task<Profile> Get();
}

/// <summary>Declares the state that has the index. Each call activates it again.</summary>
internal sealed class ProfileGrain : Grain<Profile>, IProfileGrain
{
    public Task<Profile> Get()
    {
        DeactivateOnIdle();
        return Task.FromResult(State);
    }
}

/// <summary>The ways to get a page with its states.</summary>
internal enum PageSource
{
    Grains,
    Index,
    Postgres,
}

/// <summary>
/// Uses the storage and the indexes of its silo, or PostgreSQL, for any state. See <see cref="IStatesGrain"/>.
/// </summary>
internal interface IProfilesGrain : IGrainWithIntegerKey
{
    /// <summary>Loads states. Each has the etag <see cref="StatesGrain.FirstETag"/>.</summary>
    Task Fill(string type, int first, int count);

    /// <returns>The new etag.</returns>
    Task<string> Write(string type, int key, string? etag, int change);

    Task Find(int key);

    /// <summary>Updates a row of PostgreSQL on the condition of its version, as Orleans' provider does.</summary>
    Task<string> WriteRow(string table, int key, string etag, int change);

    Task FindRow(string table, int key);

    /// <summary>Reads 20 profiles, from the address of a key on.</summary>
    Task<Profile[]> ReadPage(PageSource source, int key);

    [ResponseTimeout("00:10:00")]
    Task<int> Count();

    Task<(int Changes, string Cursor, bool IsAtEnd)> ReadFeed(string? cursor);

    Task<(int Process, TimeSpan Time)> GetProcessorTime();

    Task Rebuild();

    Task<string> GetPhase();

    Task<bool> IsOnLeader();

    Task<long> GetPeakMebibytes();
}

/// <inheritdoc cref="IProfilesGrain"/>
[RandomPlacement, Reentrant]
internal sealed class ProfilesGrain(
    IGrainStorage storage, IStateIndexes indexes, IReplicationHost host, IRuleAdministration rules)
    : Grain, IProfilesGrain
{
    private const string Provider = ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME;
    private const int PageHits = 20;

    private static readonly Lazy<NpgsqlDataSource> Database = new(
        () => NpgsqlDataSource.Create($"{Environment.GetEnvironmentVariable(Profile.DatabaseVariable)};Max Auto Prepare=10"));

    private RaftGroup Group => host.GetGroup(ReplicationGroups.Default);

    public Task Fill(string type, int first, int count) => Task.Run(async () =>
    {
        var options = ServiceProvider.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get(Provider);
        var load = new BulkLoad(new LocalGroupClient(Group), Group.Settings.MaxCommandBytes, TimeProvider.System);

        // The serializer would take half of the time. So only the texts of one record are replaced.
        var sample = Profile.Of(0);
        var template = await GrainRecord.EncodeAsync(new(options.GrainStorageSerializer), sample, default, default);
        var (email, notes) = (PlaceOf(sample.Email), PlaceOf(sample.Notes));
        for (var key = first; key < first + count; key++)
        {
            var (record, profile) = (template.ToArray(), Profile.Of(key));
            Encoding.ASCII.GetBytes(profile.Email, record.AsSpan(email));
            Encoding.ASCII.GetBytes(profile.Notes, record.AsSpan(notes));
            var loaded = new LoadedRecord(GrainStorageTable.Key(Provider, IdOf(type, key), "state"), record, Version: 1);
            await load.AddAsync(GrainStorageTable.TableName, loaded, default);
        }

        await load.FlushAsync(default);

        int PlaceOf(string text) => template.Span.IndexOf(Encoding.ASCII.GetBytes(text));
    });

    public async Task<string> Write(string type, int key, string? etag, int change)
    {
        var state = new GrainState<Profile>(Profile.Of(key, change), etag);
        await storage.WriteStateAsync("state", IdOf(type, key), state);
        return state.ETag!;
    }

    public async Task Find(int key)
    {
        if ((await indexes.FindAsync(Profile.ByEmail, Profile.EmailOf(key)).SingleAsync()).Grain != IdOf(Profile.Indexed, key))
            throw new InvalidOperationException($"The index has another grain for {key}.");
    }

    public async Task<string> WriteRow(string table, int key, string etag, int change)
    {
        var json = JsonSerializer.Serialize(Profile.Of(key, change));
        var sql = $"UPDATE {table} SET state = $1::jsonb, version = version + 1 WHERE id = $2 AND "
            + "version = $3 RETURNING version";
        return $"{await RunAsync(sql, json, key, int.Parse(etag, System.Globalization.CultureInfo.InvariantCulture))}";
    }

    public Task FindRow(string table, int key) =>
        RunAsync($"SELECT id FROM {table} WHERE state->>'Email' = $1", Profile.EmailOf(key));

    public async Task<Profile[]> ReadPage(PageSource source, int key)
    {
        var query = new IndexQuery<string> { Range = ItemRange.From(Profile.EmailOf(key)), Limit = PageHits };
        if (source == PageSource.Index)
            return [.. (await indexes.QueryStatesAsync(Profile.ByEmail, query)).Hits.Select(hit => hit.State)];
        if (source == PageSource.Grains)
        {
            var page = await indexes.QueryAsync(Profile.ByEmail, query);
            return await Task.WhenAll(page.Hits.Select(hit => GrainFactory.GetGrain<IProfileGrain>(hit.Grain).Get()));
        }

        await using var command = Database.Value.CreateCommand(
            $"SELECT state FROM many WHERE state->>'Email' >= $1 ORDER BY state->>'Email' LIMIT {PageHits}");
        command.Parameters.Add(new NpgsqlParameter { Value = Profile.EmailOf(key) });
        await using var rows = await command.ExecuteReaderAsync();
        List<Profile> profiles = [];
        while (await rows.ReadAsync())
            profiles.Add(JsonSerializer.Deserialize<Profile>(rows.GetString(0))!);
        return [.. profiles];
    }

    public async Task<int> Count() => (int)await indexes.CountAsync(Profile.ByEmail);

    public async Task<(int Changes, string Cursor, bool IsAtEnd)> ReadFeed(string? cursor)
    {
        var page = await ServiceProvider.GetRequiredService<IStateFeeds>().ReadAsync(Profile.Feed, cursor);
        return (page.Changes.Count, page.Cursor, page.IsAtEnd);
    }

    public Task<(int Process, TimeSpan Time)> GetProcessorTime() => Task.FromResult((Environment.ProcessId, Environment.CpuUsage.TotalTime));

    public Task Rebuild() => Task.Run(() => rules.AnswerAsync(new() { Rebuild = Profile.ByEmail.Name }, default));

    public Task<string> GetPhase() => Task.Run(async () => (await rules.AnswerAsync(new(), default)).Indexes[0].Phase);

    public Task<bool> IsOnLeader() => Task.FromResult(Group.Role == RaftRole.Leader);

    public Task<long> GetPeakMebibytes()
    {
        using var process = Process.GetCurrentProcess();
        return Task.FromResult(process.PeakWorkingSet64 >> 20);
    }

    private static GrainId IdOf(string type, int key) => GrainId.Create(type, $"{key:D9}");

    private static async Task<object> RunAsync(string sql, params object[] values)
    {
        await using var command = Database.Value.CreateCommand(sql);
        command.Parameters.AddRange(values.Select(value => new NpgsqlParameter { Value = value }).ToArray());
        return await command.ExecuteScalarAsync() ?? throw new InvalidOperationException($"No row for: {sql}");
    }
}
