using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A database for grain states and reminders, outside the cluster and in memory.</summary>
/// <param name="keyFormat">The format of Redis or of ADO.NET, from <see cref="OldKeys"/>.</param>
internal sealed class OtherStore(Simulation sim, string keyFormat) : IReminderTable
{
    private readonly SortedDictionary<string, (byte[] Payload, string ETag)> _states = new(StringComparer.Ordinal);
    private readonly Dictionary<(GrainId Grain, string Name), ReminderEntry> _reminders = [];
    private int _writes;

    /// <summary>While this is true, calls fail: new ones before their effect, running ones after it.</summary>
    public bool IsDown { get; set; }

    /// <summary>While this is true, a move finds no row by its key, as with a wrong hasher.</summary>
    public bool HasOtherHashes { get; set; }

    /// <summary>The further time for the read of a range of reminders. A pass reads 64 ranges.</summary>
    public TimeSpan RangeTime { get; set; }

    public bool IsUnused => _writes == 0;

    public States Open(IServiceProvider services) =>
        new(this, keyFormat, services.GetRequiredService<IGrainStorageSerializer>());

    public void AddStorage(ISiloBuilder silo, string name) =>
        Orleans.Runtime.Hosting.StorageProviderExtensions.AddGrainStorage(silo.Services, name, (services, _) => Open(services));

    public void AddReminders(ISiloBuilder silo) => silo.AddReminders().Services.AddSingleton<IReminderTable>(this);

    public void Erase()
    {
        _states.Clear();
        _reminders.Clear();
    }

    public Task<ReminderTableData> ReadRows(GrainId grainId) => ReadAsync(grain => grain == grainId);

    public async Task<ReminderTableData> ReadRows(uint begin, uint end)
    {
        if (RangeTime > TimeSpan.Zero)
            await sim.Delay(RangeTime);
        return await ReadAsync(grain =>
            grain.GetUniformHashCode() is var hash && begin < end ? hash > begin && hash <= end : hash > begin || hash <= end);
    }

    public Task<ReminderEntry?> ReadRow(GrainId grainId, string reminderName) =>
        UseAsync(() => _reminders.TryGetValue((grainId, reminderName), out var entry) ? Copy(entry, entry.ETag) : null);

    public Task<string?> UpsertRow(ReminderEntry entry) =>
        UseAsync<string?>(() => (_reminders[(entry.GrainId, entry.ReminderName)] = Copy(entry, $"{++_writes}")).ETag);

    public Task<bool> RemoveRow(GrainId grainId, string reminderName, string eTag) => UseAsync(() =>
        _reminders.GetValueOrDefault((grainId, reminderName))?.ETag == eTag && _reminders.Remove((grainId, reminderName)));

    public Task TestOnlyClearTable() => throw new NotSupportedException();

    private static ReminderEntry Copy(ReminderEntry entry, string? etag) => new()
    {
        GrainId = entry.GrainId,
        ReminderName = entry.ReminderName,
        StartAt = entry.StartAt,
        Period = entry.Period,
        ETag = etag,
    };

    private Task<ReminderTableData> ReadAsync(Func<GrainId, bool> fits) => UseAsync(() =>
        new ReminderTableData(_reminders.Values.Where(entry => fits(entry.GrainId)).Select(entry => Copy(entry, entry.ETag))));

    private async Task<T> UseAsync<T>(Func<T> use)
    {
        await TravelAsync();
        var result = use();
        await TravelAsync();
        return result;

        async Task TravelAsync()
        {
            await sim.Delay(Ms(sim.Between(0.2, 10)));
            if (IsDown)
                throw new IOException("The other store is down.");
        }
    }

    /// <summary>The store as a storage provider, and as the source of a move.</summary>
    internal sealed class States(OtherStore store, string keyFormat, IGrainStorageSerializer serializer) : IGrainStorage, IOldStates
    {
        public string KeyFormat => keyFormat;

        public string ServiceId => "simulated";

        public string Address => "store.test";

        public IGrainStorageSerializer Serializer => serializer;

        public async Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState)
        {
            var (payload, etag) = await store.UseAsync(() => store._states.GetValueOrDefault(KeyOf(stateName, grainId)));
            (grainState.ETag, grainState.RecordExists) = (etag, payload is not null);
            grainState.State = payload is null ? Activator.CreateInstance<T>() : serializer.Deserialize<T>(new BinaryData(payload));
        }

        public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            ReplaceAsync(KeyOf(stateName, grainId), grainState, serializer.Serialize(grainState.State).ToArray());

        public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            ReplaceAsync(KeyOf(stateName, grainId), grainState, payload: null);

        public Task<byte[]?> FindAsync(byte[] key, CancellationToken cancellationToken) =>
            store.UseAsync<byte[]?>(() => store.HasOtherHashes ? null : store._states.GetValueOrDefault(Encoding.UTF8.GetString(key)).Payload);

        public async IAsyncEnumerable<OldRow> ScanAsync(string cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
        {
            var keys = await store.UseAsync(() => store._states.Keys.Where(key => string.CompareOrdinal(key, cursor) >= 0).ToList());
            foreach (var (key, bytes) in keys.Select(key => (key, Encoding.UTF8.GetBytes(key))))
                yield return new(bytes, await FindAsync(bytes, cancellationToken), key, store.HasOtherHashes ? "Its hashes do not fit." : null);
        }

        private string KeyOf(string name, GrainId grain) => Encoding.UTF8.GetString(OldKeys.Of(keyFormat, new(grain, name)));

        private async Task ReplaceAsync<T>(string key, IGrainState<T> state, byte[]? payload)
        {
            state.ETag = await store.UseAsync(() =>
            {
                if (store._states.GetValueOrDefault(key).ETag != state.ETag)
                    throw new InconsistentStateException($"'{key}' has another etag.");
                store._states.Remove(key);
                return payload is null ? null : (store._states[key] = (payload, $"other-{++store._writes}")).ETag;
            });
            state.RecordExists = payload is not null;
        }
    }
}
