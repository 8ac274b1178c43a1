#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

// The stored data contains these values, and the names of these types and grains. Do not change them.

/// <summary>
/// The data in the folder <c>concerts/</c>, from format 7 on: a batched state, the Raft directory as the default, and
/// binary states with shared objects. Each round is one run of the silo. Round 0 is in a snapshot, and was stopped in good
/// order. The later rounds are only in the log, and were killed while their grains were active.
/// </summary>
internal static class Concerts
{
    public const string DataFolder = "concerts/silo";

    /// <summary>Has the <see cref="ConcertFacts"/> of the last round, as JSON.</summary>
    public const string FactsFile = "concerts/facts.json";

    public const int Rounds = 3;
    public const int SeatsPerRound = 200;
    public const int BookingsPerRound = 4;

    /// <summary>An entry of the directory that no cleanup removes, because its silo was never a member.</summary>
    public static GrainAddress ForeignEntry => new()
    {
        GrainId = GrainId.Create("booking", "foreign"),
        ActivationId = new(Guid.Parse("7d1c3f52-6a0b-4e89-9c47-2b5e8f10a6d3")),
        SiloAddress = SiloAddress.New(IPAddress.Loopback, 31_010, 1),
    };

    public static IEnumerable<int> SeatsOf(int round) => Enumerable.Range(round * SeatsPerRound, SeatsPerRound);

    public static string BuyerOf(int seat) => $"buyer-{seat}";

    public static IEnumerable<string> BookingsOf(int round) =>
        Enumerable.Range(0, BookingsPerRound).Select(number => $"{round}-{number}");

    /// <summary>Returns a booking with a shared object, a shared list, a shared string, and a cycle.</summary>
    public static Booking BookingOf(string key)
    {
        var payer = new Guest { Name = $"payer of {key}" };
        var friend = new Guest { Name = $"friend of {key}", InvitedBy = payer };

        // Equal to the payer, but another object.
        var namesake = new Guest { Name = payer.Name };
        List<Guest> guests = [friend, payer, namesake, friend];
        var booking = new Booking
        {
            Payer = payer,
            Guests = guests,
            Admitted = guests,
            BySeat = new() { [7] = friend, [8] = payer },
            Contact = payer.Name,
        };
        payer.Booking = booking;
        return booking;
    }
}

/// <summary>What the release has returned just before its last kill.</summary>
/// <param name="HallVersion">The version of the batched state.</param>
/// <param name="Tokens">The fencing token of each booking's last activation.</param>
internal sealed record ConcertFacts(long HallVersion, Dictionary<string, long> Tokens);

/// <summary>The cluster of <see cref="Concerts"/>. It has only one silo, so that it starts quickly.</summary>
internal sealed class ConcertsSilo(IHost host) : IAsyncDisposable
{
    public const int PortCount = 2;
    public const string Binary = "binary";

    public IServiceProvider Services => host.Services;

    public IGrainDirectory Directory =>
        Services.GetRequiredKeyedService<IGrainDirectory>(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY);

    public IHallGrain Hall => Services.GetRequiredService<IGrainFactory>().GetGrain<IHallGrain>("main");

    public static async Task<ConcertsSilo> StartAsync(string data, int[] ports)
    {
        var builder = HostBuilders.Create();
        var settings = builder.Configuration.GetSection("Orleans:Replication");
        settings["DataDirectory"] = data;
        settings["ListenAddresses:0"] = $"/ip4/127.0.0.1/tcp/{ports[0]}";
        settings["Discovery:0"] = $"127.0.0.1:{ports[0]}";
        settings["Voters"] = "1";
        settings["ClusterSecret"] = "cluster-secret-of-the-stored-test-data";
        settings["LogSegmentBytes"] = "131072";
        settings["ProposalTimeout"] = "00:00:30";
        settings["ReadTimeout"] = "00:00:30";
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => cluster.ClusterId = "concerts");
            silo.Configure<ClusterOptions>(cluster => cluster.ServiceId = Silos.Service);
            silo.Configure<SiloMessagingOptions>(messaging => messaging.ResponseTimeout = TimeSpan.FromMinutes(2));
            silo.ConfigureEndpoints(IPAddress.Loopback, ports[1], gatewayPort: 0);
            silo.AddRaftReplication();
            silo.UseRaftClustering();
            silo.UseRaftGrainDirectoryAsDefault();
            silo.AddRaftGrainStorage(Binary, (RaftGrainStorageOptions options) => options.UseBinarySerializer = true);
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

    public IBookingGrain Booking(string key) => Services.GetRequiredService<IGrainFactory>().GetGrain<IBookingGrain>(key);

    /// <summary>Stops the silo in good order.</summary>
    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
    }
}

[GenerateSerializer, Alias("hall-state"), BatchedOperations]
public sealed class Hall
{
    [Id(0)] public Dictionary<int, string> Buyers { get; set; } = [];

    /// <summary>Counts refused purchases too, so it shows an operation that has run twice.</summary>
    [Id(1)] public int Attempts { get; set; }

    [Operation]
    public bool Buy(int seat, string buyer)
    {
        Attempts++;
        return Buyers.TryAdd(seat, buyer);
    }
}

public interface IHallGrain : IGrainWithStringKey
{
    /// <summary>Buys all seats at once, so that batches form. Returns the number of seats that were free.</summary>
    Task<int> Buy(int[] seats);

    Task<Hall> Read();

    Task<long> Version();
}

[GrainType("hall")]
public sealed class HallGrain([ReplicatedState("hall")] IReplicatedState<Hall> hall) : Grain, IHallGrain
{
    public async Task<int> Buy(int[] seats)
    {
        var results = await Task.WhenAll(seats.Select(seat => BuyAsync(seat, Concerts.BuyerOf(seat))));
        return results.Count(wasFree => wasFree);
    }

    public async Task<Hall> Read() => (await hall.ReadVersionedAsync()).Value;

    public async Task<long> Version() => (await hall.ReadVersionedAsync()).Version;

    private async Task<bool> BuyAsync(int seat, string buyer) => await hall.ApplyAsync(state => state.Buy(seat, buyer));
}

[GenerateSerializer, Alias("booking-state")]
public sealed class Booking
{
    [Id(0)] public Guest? Payer { get; set; }

    [Id(1)] public List<Guest> Guests { get; set; } = [];

    [Id(2)] public List<Guest> Admitted { get; set; } = [];

    [Id(3)] public Dictionary<int, Guest> BySeat { get; set; } = [];

    [Id(4)] public string? Contact { get; set; }
}

[GenerateSerializer, Alias("booking-guest")]
public sealed class Guest
{
    [Id(0)] public string? Name { get; set; }

    [Id(1)] public Guest? InvitedBy { get; set; }

    [Id(2)] public Booking? Booking { get; set; }
}

public interface IBookingGrain : IGrainWithStringKey
{
    Task Write(Booking booking);

    /// <summary>Changes the payer's name in both states, as they were stored, and saves them.</summary>
    Task RenamePayer(string name);

    Task<Booking[]> ReadBoth();

    Task<long> Token();
}

/// <summary>Has the same value in grain storage with the binary serializer, and in a replicated state.</summary>
[GrainType("booking")]
public sealed class BookingGrain(
    [PersistentState("stored", ConcertsSilo.Binary)] IPersistentState<Booking> stored,
    [ReplicatedState("replicated")] IReplicatedState<Booking> replicated) : Grain, IBookingGrain
{
    public async Task Write(Booking booking)
    {
        stored.State = booking;
        await stored.WriteStateAsync();
        await replicated.OverwriteAsync(booking);
    }

    public async Task RenamePayer(string name)
    {
        stored.State.Payer!.Name = name;
        await stored.WriteStateAsync();
        var copy = await replicated.ReadVersionedAsync();
        copy.Value.Payer!.Name = name;
        await replicated.OverwriteAsync(copy.Value);
    }

    public async Task<Booking[]> ReadBoth()
    {
        await stored.ReadStateAsync();
        var copy = await replicated.ReadVersionedAsync();
        return [stored.State, copy.Value];
    }

    public Task<long> Token() => Task.FromResult(this.GetFencingToken());
}
#endif
