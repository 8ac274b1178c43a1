using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>Programs that call the grain storage themselves, and use a state object again after a cancellation.</summary>
public static class StateObjects
{
    [Behaviour]
    public static async Task RetriesWithoutRead(Facts facts, Cluster cluster)
    {
        var (storage, state) = (cluster.Get<IGrainStorage>(), new GrainState<int>(0));
        for (var round = 1; round <= 10; round++)
        {
            await CancelAsync(stop => storage.WriteStateAsync("row", facts.Grain, state, stop));
            await CancelAsync(stop => storage.ClearStateAsync("row", facts.Grain, state, stop));
            state.State = round;
            await storage.WriteStateAsync("row", facts.Grain, state);
        }

        facts.Note("stored", await ReadAsync(facts, storage, "row"));
    }

    /// <summary>The token ends with its request, after the write has succeeded.</summary>
    [Behaviour]
    public static async Task TokenEndsLater(Facts facts, Cluster cluster)
    {
        var (storage, state) = (cluster.Get<IGrainStorage>(), new GrainState<int>(1));
        using var request = new CancellationTokenSource();
        await storage.WriteStateAsync("row", facts.Grain, state, request.Token);
        await request.CancelAsync();
        var etag = state.ETag;
        state.ETag = null;
        await storage.WriteStateAsync("copy", facts.Grain, state);
        state.ETag = etag;
        state.State = 2;
        await storage.WriteStateAsync("row", facts.Grain, state);
        facts.Note("stored", (await ReadAsync(facts, storage, "row"), await ReadAsync(facts, storage, "copy")));
    }

    /// <summary>The application keeps the etag of each row, and reads the row again after a cancellation.</summary>
    [Behaviour]
    public static async Task OwnETags(Facts facts, Cluster cluster)
    {
        var (storage, state) = (cluster.Get<IGrainStorage>(), new GrainState<int>(0));
        string? etag = null;
        for (var round = 1; round <= 10; round++)
        {
            state.ETag = null;
            await CancelAsync(stop => storage.WriteStateAsync($"draft-{round}", facts.Grain, state, stop));
            await storage.ReadStateAsync($"draft-{round}", facts.Grain, state);
            state.ETag = etag;
            state.State = round;
            await storage.WriteStateAsync("total", facts.Grain, state);
            etag = state.ETag;
        }

        facts.Note("stored", await ReadAsync(facts, storage, "total"));
    }

    /// <summary>Only some writes are decoded before they are stored. The others must give the same records.</summary>
    [Behaviour]
    public static async Task QuickBinaryWrites(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.AddRaftGrainStorage("binary", options =>
            options.Configure<Orleans.Serialization.Serializer>(
                (storage, serializer) => storage.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer))));
        var storage = cluster.Silos[0].GetRequiredKeyedService<IGrainStorage>("binary");
        int[] sizes = [1, 0, 100, 5_000, 100_000, 1];
        await storage.WriteStateAsync("first", facts.Grain, new GrainState<Chapter>(new("", 1, null)));
        await Task.WhenAll(sizes.Select((size, i) => storage.WriteStateAsync(
            $"{i}", facts.Grain, new GrainState<Chapter>(new(new('a', size), i, new List<int> { size })))));
        for (var i = 0; i < sizes.Length; i++)
        {
            var read = new GrainState<Chapter>();
            await storage.ReadStateAsync($"{i}", facts.Grain, read);
            facts.Note($"record {i}", (read.State!.Text.Length, read.State.Number, read.State.Extra));
        }

        await facts.Try("an inserted parameter", () => storage.ReadStateAsync("2", facts.Grain, new GrainState<PagedChapter>()));
    }

    private static async Task CancelAsync(Func<CancellationToken, Task> change)
    {
        using var patience = new CancellationTokenSource();
        var changing = change(patience.Token);
        await patience.CancelAsync();
        try
        {
            await changing;
        }
        catch (OperationCanceledException)
        {
            // The change may still take effect.
        }
    }

    private static async Task<int> ReadAsync(Facts facts, IGrainStorage storage, string name)
    {
        var read = new GrainState<int>();
        await storage.ReadStateAsync(name, facts.Grain, read);
        return read.State;
    }

    [GenerateSerializer]
    public sealed record Chapter(string Text, int Number, object? Extra);

    [GenerateSerializer]
    public sealed record PagedChapter(string Text, int Pages, int Number, object? Extra);
}
