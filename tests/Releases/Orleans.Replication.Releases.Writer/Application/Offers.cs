#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

// The stored data contains these values, and the names of these types, grains and indexes. Do not change them.

/// <summary>
/// The data in the folder <c>offers/</c>, from format 6 on: index keys with null parts and decimals, JSON with stored
/// defaults, and a chain of recovery points. The backup has step 0. Each further step is only in the points.
/// </summary>
internal static class Offers
{
    /// <summary>The data folder after the last step. Its silo was stopped in good order.</summary>
    public const string DataFolder = "offers/silo";

    /// <summary>The backup and its points.</summary>
    public const string ChainFolder = "offers/chain";

    /// <summary>Has a line for each step: the time of its backup or point, as the release has printed it.</summary>
    public const string TimesFile = "offers/times.txt";

    public static readonly StateIndex<Offer, decimal> ByPrice = new("price", "offer", "stored", one => one.Price);

    public static readonly StateIndex<Offer, (string?, decimal?)> ByRegionAndDiscount =
        new("region-discount", "offer", "stored", one => (one.Region, one.Discount));

    public static readonly StateIndex<Offer, (int?, float, string?)> ByRankWeightAndRegion =
        new("rank-weight-region", "offer", "replicated", one => (one.Rank, one.Weight, one.Region));

    /// <summary>The writes of each step, by the key of the grain. Null deletes the offer.</summary>
    public static IReadOnlyList<Dictionary<string, Offer?>> Steps =>
    [
        new()
        {
            ["initial"] = new(),
            ["blank"] = Blank,
            ["emptied"] = new() { Price = 12.25m, Tags = ["new", "sale"] },
            ["deleted"] = new() { Price = 100, Region = null },
            ["returning"] = new() { Price = -1.5m, Discount = null },
            ["lowest"] = new() { Price = decimal.MinValue, Region = "", Rank = -1 },
        },
        new()
        {
            ["emptied"] = Blank,
            ["returning"] = null,
            ["scaled"] = new() { Price = 9.50m, Discount = null, Weight = -0.25f, Tags = ["sale"] },
        },
        new()
        {
            ["deleted"] = null,
            ["highest"] = new() { Price = decimal.MaxValue, Region = "İzmir", Discount = 0, Rank = 0 },
            ["tiny"] = new() { Price = 2, Rank = null },
        },
        new()
        {
            ["returning"] = new() { Price = -0.01m, Region = null, Discount = -2.5m },
            ["tiny"] = new() { Price = 1e-28m, Discount = 10, Rank = null },
        },
    ];

    /// <summary>The keys of all grains, also of those whose offer is deleted.</summary>
    public static IEnumerable<string> Keys => Steps.SelectMany(step => step.Keys).Distinct();

    /// <summary>Has 0, false, null or an empty list in place of each initial value.</summary>
    private static Offer Blank => new()
    {
        Price = 0,
        Region = null,
        Discount = null,
        Rank = null,
        Weight = 0,
        Stock = 0,
        IsListed = false,
        Tags = [],
        Limits = new() { MaxItems = 0 },
    };

    /// <summary>Returns the offers that exist after a step.</summary>
    public static Dictionary<string, Offer> After(int step)
    {
        var offers = new Dictionary<string, Offer>();
        foreach (var (key, offer) in Steps.Take(step + 1).SelectMany(writes => writes))
        {
            if (offer is null)
                offers.Remove(key);
            else
                offers[key] = offer;
        }

        return offers;
    }
}

/// <summary>The cluster of <see cref="Offers"/>. It has two shards, but only one silo, so that it starts quickly.</summary>
internal sealed class OffersSilo(IHost host) : IAsyncDisposable
{
    public const int PortCount = 2;

    public IStateIndexes Indexes => host.Services.GetRequiredService<IStateIndexes>();

    public static async Task<OffersSilo> StartAsync(string data, int[] ports, Action<ISiloBuilder>? configure = null)
    {
        var builder = HostBuilders.Create();
        var settings = builder.Configuration.GetSection("Orleans:Replication");
        settings["DataDirectory"] = data;
        settings["ListenAddresses:0"] = $"/ip4/127.0.0.1/tcp/{ports[0]}";
        settings["Discovery:0"] = $"127.0.0.1:{ports[0]}";
        settings["Voters"] = "1";
        settings["ClusterSecret"] = "cluster-secret-of-the-stored-test-data";
        settings[$"Shards:{Silos.Set}:Count"] = "2";
        settings["LogSegmentBytes"] = "131072";
        settings["ProposalTimeout"] = "00:00:30";
        settings["ReadTimeout"] = "00:00:30";
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => cluster.ClusterId = "offers");
            silo.Configure<ClusterOptions>(cluster => cluster.ServiceId = Silos.Service);
            silo.ConfigureEndpoints(IPAddress.Loopback, ports[1], gatewayPort: 0);
            silo.AddRaftReplication();
            silo.UseRaftClustering();
            silo.AddRaftGrainStorage(Silos.Set, (RaftGrainStorageOptions options) => options.Group = Silos.Set);
            silo.AddStateIndex(Offers.ByPrice);
            silo.AddStateIndex(Offers.ByRegionAndDiscount);
            silo.AddStateIndex(Offers.ByRankWeightAndRegion);
            configure?.Invoke(silo);
        });

        var host = builder.Build();
        try
        {
            using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
            await host.StartAsync(limit.Token);
            return new(host);
        }
        catch
        {
            await ((IAsyncDisposable)host).DisposeAsync();
            throw;
        }
    }

    public IOfferGrain Offer(string key) => host.Services.GetRequiredService<IGrainFactory>().GetGrain<IOfferGrain>(key);

    /// <summary>Stops the silo in good order.</summary>
    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
    }
}

/// <summary>Each member has an initial value. So a reader that ignores a stored default returns another offer.</summary>
[GenerateSerializer, Alias("offer-state")]
public sealed record Offer
{
    [Id(0)] public decimal Price { get; set; } = 9.5m;

    [Id(1)] public string? Region { get; set; } = "Oslo";

    [Id(2)] public decimal? Discount { get; set; } = 0.1m;

    [Id(3)] public int? Rank { get; set; } = 3;

    [Id(4)] public float Weight { get; set; } = 1.5f;

    [Id(5)] public int Stock { get; set; } = 5;

    [Id(6)] public bool IsListed { get; set; } = true;

    [Id(7)] public List<string> Tags { get; set; } = ["new"];

    [Id(8)] public OfferLimits Limits { get; set; } = new() { MaxItems = 10 };
}

[GenerateSerializer, Alias("offer-limits")]
public sealed record OfferLimits
{
    [Id(0)] public int MaxItems { get; set; }
}

public interface IOfferGrain : IGrainWithStringKey
{
    Task Write(Offer offer);

    Task Delete();

    /// <summary>Returns null for a state that does not exist.</summary>
    Task<Offer?[]> ReadBoth();
}

/// <summary>Has the same value as JSON in the grain storage of a shard set, and in a replicated state.</summary>
[GrainType("offer")]
public sealed class OfferGrain(
    [PersistentState("stored", Silos.Set)] IPersistentState<Offer> stored,
    [ReplicatedState("replicated")] IReplicatedState<Offer> replicated) : Grain, IOfferGrain
{
    public async Task Write(Offer offer)
    {
        stored.State = offer;
        await stored.WriteStateAsync();
        await replicated.OverwriteAsync(offer);
    }

    public async Task Delete()
    {
        await stored.ClearStateAsync();
        await replicated.ClearAsync();
    }

    public async Task<Offer?[]> ReadBoth()
    {
        await stored.ReadStateAsync();
        var copy = await replicated.ReadVersionedAsync();
        return [stored.RecordExists ? stored.State : null, copy.Exists ? copy.Value : null];
    }
}
#endif
