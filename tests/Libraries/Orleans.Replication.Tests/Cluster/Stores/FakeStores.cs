using System.Collections.Concurrent;
using System.Globalization;
using System.Runtime.CompilerServices;
using Orleans.Replication.Providers.Reminders.Migrations;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>A store in memory, with the keys of a real one. It can be down, and can hold its scans.</summary>
internal class FakeStates(string format) : IOldStates, IGrainStorage
{
    private readonly ConcurrentDictionary<IdSpan, byte[]> _rows = [];

    /// <summary>The format that a move is told, which may be wrong.</summary>
    public string KeyFormat { get => field ?? format; set; }

    public string ServiceId => "test";

    public string Address { get; init; } = "first";

    public IGrainStorageSerializer Serializer { get; set; } = null!;

    public bool IsDown { get; set; }

    /// <summary>The rows whose hashes do not fit the setting. Only a scan finds them.</summary>
    public Func<string, bool> HasOtherHash { get; init; } = _ => false;

    /// <summary>A scan waits for this after it has read all rows and has returned the first.</summary>
    public Task Hold { get; set; } = Task.CompletedTask;

    public void Put<T>(StateId state, T value) => _rows[new(OldKeys.Of(format, state))] = Serializer.Serialize(value).ToArray();

    public void Put(StateId state, string text) => Put(state, new Note { Text = text });

    public void Delete(StateId state) => _rows.TryRemove(new(OldKeys.Of(format, state)), out _);

    public Task<byte[]?> FindAsync(byte[] key, CancellationToken cancellationToken) =>
        Task.FromResult(HasOtherHash(OldRow.Describe(key)) ? null : Rows().GetValueOrDefault(new(key)));

    public async IAsyncEnumerable<OldRow> ScanAsync(string cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var (key, payload) in Rows().ToArray())
        {
            yield return new(key.AsSpan().ToArray(), payload, Problem: HasOtherHash(key.ToString()) ? "Its hashes do not fit." : null);
            await Hold.WaitAsync(cancellationToken);
        }
    }

    /// <summary>Runs once, before the next read of a state returns.</summary>
    public Func<Task>? DuringRead { get; set; }

    public async Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState)
    {
        var payload = await FindAsync(OldKeys.Of(format, new(grainId, stateName)), default);
        (var meanwhile, DuringRead) = (DuringRead, null);
        await (meanwhile?.Invoke() ?? Task.CompletedTask);
        grainState.RecordExists = payload is not null;
        if (payload is not null)
            grainState.State = Serializer.Deserialize<T>(new BinaryData(payload));
    }

    public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState)
    {
        Put(new(grainId, stateName), grainState.State);
        return Task.CompletedTask;
    }

    public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState)
    {
        Delete(new(grainId, stateName));
        return Task.CompletedTask;
    }

    private ConcurrentDictionary<IdSpan, byte[]> Rows() => IsDown ? throw new IOException("The store is down.") : _rows;
}

/// <summary>A reminder table in memory that can be down, or answer only for single grains.</summary>
internal sealed class FakeReminders : IReminderTable
{
    private readonly ConcurrentDictionary<ReminderId, ReminderEntry> _rows = [];
    private int _version;

    public bool IsDown { get; set; }

    public bool RefusesRanges { get; set; }

    public Task StartAsync(CancellationToken cancellationToken = default) => Task.CompletedTask;

    public Task<ReminderTableData> ReadRows(GrainId grainId) => Read(grain => grain == grainId);

    public Task<ReminderTableData> ReadRows(uint begin, uint end) => RefusesRanges
        ? throw new IOException("The store is busy.")
        : Read(grain => unchecked(grain.GetUniformHashCode() - begin - 1 <= end - begin - 1));

    public Task<ReminderEntry?> ReadRow(GrainId grainId, string reminderName) => Task.FromResult(_rows.GetValueOrDefault(new(grainId, reminderName)));

    public Task<string?> UpsertRow(ReminderEntry entry)
    {
        entry.ETag = Interlocked.Increment(ref _version).ToString(CultureInfo.InvariantCulture);
        _rows[ReminderId.Of(entry)] = entry;
        return Task.FromResult<string?>(entry.ETag);
    }

    public Task<bool> RemoveRow(GrainId grainId, string reminderName, string eTag) =>
        Task.FromResult(_rows.TryRemove(new(grainId, reminderName), out _));

    public Task TestOnlyClearTable() => throw new NotSupportedException();

    private Task<ReminderTableData> Read(Func<GrainId, bool> holds) => IsDown
        ? throw new IOException("The store is down.")
        : Task.FromResult(new ReminderTableData(_rows.Values.Where(row => holds(row.GrainId))));
}
