using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>A member or a class has a new name, and another one has taken its former name.</summary>
public static class FormerNames
{
    /// <summary>The error for a moved member advises the prefix "Old". The name L is also a letter of that prefix.</summary>
    [Behaviour]
    public static async Task OldBeforeOneLetter(Facts facts, Cluster cluster)
    {
        await cluster.Group.State<Candle>(facts).WriteAsync(new(H: 9, L: 3));
        await facts.Try("OldH beside a new H", () => cluster.Group.State<NewHigh>(facts).ReadAsync().AsTask());
        await facts.Try("OldL beside a new L", () => cluster.Group.State<NewLow>(facts).ReadAsync().AsTask());

        await cluster.Group.State<NewHigh>(facts, "high").WriteAsync(new(OldH: 9, L: 3, H: 10));
        await cluster.Group.State<NewLow>(facts, "low").WriteAsync(new(H: 9, OldL: 3, L: 2));
        await facts.Try("the build before OldH", () => cluster.Group.State<Candle>(facts, "high").ReadAsync().AsTask());
        await facts.Try("the build before OldL", () => cluster.Group.State<Candle>(facts, "low").ReadAsync().AsTask());
    }

    /// <summary>A record that cannot be read must not change how other records with its class are read.</summary>
    [Behaviour]
    public static async Task ClassKeepsItsName(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.AddRaftFormerTypeName(typeof(Letter).FullName!, typeof(Parcel)));
        var storage = cluster.Get<IGrainStorage>();
        await storage.WriteStateAsync("letter", facts.Grain, new GrainState<Letter>(new() { To = "ann" }));
        await facts.Try("as a list", () => storage.ReadStateAsync("letter", facts.Grain, new GrainState<List<int>>()));
        var any = new GrainState<object>();
        await storage.ReadStateAsync("letter", facts.Grain, any);
        facts.Note("as an object", any.State!.GetType().Name);
    }

    /// <summary>The application gives up a record that it cannot read, with the etag of the exception.</summary>
    [Behaviour]
    public static async Task UnreadableRecordIsCleared(Facts facts, Cluster cluster)
    {
        var storage = cluster.Get<IGrainStorage>();
        await storage.WriteStateAsync("mail", facts.Grain, new GrainState<Letter>(new() { To = "ann" }));
        var parcel = new GrainState<Parcel>(new());
        try
        {
            await storage.ReadStateAsync("mail", facts.Grain, parcel);
        }
        catch (UnreadableRecordException error)
        {
            facts.Note("the cause", error.InnerException?.GetType().Name);
            parcel.ETag = error.ETag;
            await storage.ClearStateAsync("mail", facts.Grain, parcel);
        }

        await storage.ReadStateAsync("mail", facts.Grain, parcel);
        facts.Note("the record exists", parcel.RecordExists);
    }

    [GenerateSerializer]
    public sealed record Candle(int H, int L);

    [GenerateSerializer]
    public sealed record NewHigh(int OldH, int L, int H);

    [GenerateSerializer]
    public sealed record NewLow(int H, int OldL, int L);

    [GenerateSerializer]
    public sealed class Letter
    {
        [Id(0)] public string? To { get; set; }
    }

    [GenerateSerializer]
    public sealed class Parcel
    {
        [Id(0)] public string? To { get; set; }
    }
}
