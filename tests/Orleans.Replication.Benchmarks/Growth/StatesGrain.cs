using System.Buffers.Text;
using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Concurrency;
using Orleans.Configuration;
using Orleans.Placement;
using Orleans.Providers;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Storage;
using StoredValue = Orleans.Replication.Benchmarks.Storage.StoredValue;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary>
/// Uses the grain storage of its silo for any state. With a grain for each state, the measurement would show the time and
/// the memory of Orleans' activations.
/// </summary>
internal interface IStatesGrain : IGrainWithIntegerKey
{
    /// <summary>Loads states with random values. Each has the etag <see cref="StatesGrain.FirstETag"/>.</summary>
    Task Fill(int first, int count);

    Task Read(int key);

    /// <returns>The new etag.</returns>
    Task<string> Write(int key, string etag, byte[] value);

    Task<bool> IsOnLeader();

    Task<SiloMemory> GetMemory();
}

/// <summary>The memory of a silo's process, in MiB.</summary>
/// <param name="Peak">The most that was resident since the start.</param>
/// <param name="Resident">What is resident now, with the files of the program.</param>
/// <param name="Heap">The part of it that the garbage collector has.</param>
/// <param name="HeapLimit">The limit of the heap, by a setting or a container; 0 for none.</param>
[GenerateSerializer]
internal sealed record SiloMemory(long Peak, long Resident, long Heap, long HeapLimit);

/// <inheritdoc cref="IStatesGrain"/>
[RandomPlacement, Reentrant]
internal sealed class StatesGrain(IGrainStorage storage, IReplicationHost host) : Grain, IStatesGrain
{
    /// <summary>As JSON, this many random bytes are a state of 1 KiB.</summary>
    public const int ValueBytes = 759;

    public const string FirstETag = "1";

    private const string Provider = ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME;
    private const string StateName = "value";

    private RaftGroup Group => host.GetGroup(ReplicationGroups.Default);

    public Task Fill(int first, int count) => Task.Run(async () =>
    {
        var options = ServiceProvider.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get(Provider);
        var route = ServiceProvider.GetRoute(DataNames.Storage, Provider, options.Group);
        var load = new BulkLoad(route.For(IdOf(first)), Group.Settings.MaxCommandBytes, TimeProvider.System);

        // The serializer would take half of the time. So only the Base64 text of one record is replaced.
        var state = new StoredValue { Value = RandomNumberGenerator.GetBytes(ValueBytes) };
        var template = await GrainRecord.EncodeAsync(new(options.GrainStorageSerializer), state, default, default);
        var place = template.Span.IndexOf(Encoding.ASCII.GetBytes(Convert.ToBase64String(state.Value)));
        for (var key = first; key < first + count; key++)
        {
            var record = template.ToArray();
            Random.Shared.NextBytes(state.Value);
            Base64.EncodeToUtf8(state.Value, record.AsSpan(place), out _, out _);
            var loaded = new LoadedRecord(GrainStorageTable.Key(Provider, IdOf(key), StateName), record, Version: 1);
            await load.AddAsync(GrainStorageTable.TableName, loaded, default);
        }

        await load.FlushAsync(default);
    });

    public async Task Read(int key)
    {
        var state = new GrainState<StoredValue>();
        await storage.ReadStateAsync(StateName, IdOf(key), state);
        if (state.State?.Value.Length != ValueBytes)
            throw new InvalidOperationException($"State {key} is missing.");
    }

    public async Task<string> Write(int key, string etag, byte[] value)
    {
        var state = new GrainState<StoredValue>(new() { Value = value }, etag);
        await storage.WriteStateAsync(StateName, IdOf(key), state);
        return state.ETag!;
    }

    public Task<bool> IsOnLeader() => Task.FromResult(Group.Role == RaftRole.Leader);

    public Task<SiloMemory> GetMemory()
    {
        using var process = Process.GetCurrentProcess();
        var (heap, limit) = (GC.GetGCMemoryInfo().TotalCommittedBytes, (long)GC.GetConfigurationVariables()["GCHeapHardLimit"]);
        return Task.FromResult(new SiloMemory(process.PeakWorkingSet64 >> 20, process.WorkingSet64 >> 20, heap >> 20, limit >> 20));
    }

    private static GrainId IdOf(int key) => GrainId.Create("state", $"{key:D9}");
}
