#if !BEFORE_0_8
using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

// The stored data contains these values, and the names of these types and grains. Do not change them.

/// <summary>
/// The data in the folder <c>parcels/</c>, from release 0.8.0 on. Each parcel has an unsent notice, a deadline and a unique
/// label. Its contract has a member that is marked as obsolete. A second silo has removed itself, and has set its files aside.
/// </summary>
internal static class Parcels
{
    public const string VoterFolder = "parcels/voter";
    public const string RemovedFolder = "parcels/removed";
    public const string SetAsideFolder = $"{RemovedFolder}/set-aside-1";

    public const string GrainType = "parcel";
    public const string State = "parcel";
    public const int PortCount = 4;

    public static readonly string[] Keys = ["ann", "bob", "cy"];

    public static readonly DateTimeOffset Deadline = new(2200, 1, 1, 0, 0, 0, TimeSpan.Zero);

    public static readonly StateIndex<Parcel, string> ByLabel = new("label", GrainType, State, parcel => parcel.Label) { Unique = true };

    public static readonly StateTrigger<Parcel, IParcelGrain> SendNotices = new(
        "notices", GrainType, State, when: parcel => parcel.Notices.Count > 0, call: parcel => parcel.Send());

    public static readonly StateTrigger<Parcel, IParcelGrain> ReturnInTime = new(
        "return", GrainType, State, due: parcel => parcel.ReturnAt, call: parcel => parcel.Send());

    /// <summary>The build that has written the data.</summary>
    public static void AddBuild(ISiloBuilder silo)
    {
        Host(silo, typeof(ParcelGrain));
        silo.AddStateIndex(ByLabel).AddStateTrigger(SendNotices).AddStateTrigger(ReturnInTime);
    }

    /// <summary>Makes a class the only grain class of this assembly that the silo has.</summary>
    public static void Host(ISiloBuilder silo, Type grainClass) => silo.Services.PostConfigure<GrainTypeOptions>(types =>
    {
        types.Classes.RemoveWhere(type => type.Assembly == typeof(Parcels).Assembly);
        types.Classes.Add(grainClass);
    });

    /// <summary>Creates one of two silos. Only the first one votes, and the second one has a disposable folder.</summary>
    public static IHost CreateSilo(string data, int[] ports, bool isVoter, Action<ISiloBuilder> build)
    {
        var own = isVoter ? ports[..2] : ports[2..];
        var builder = HostBuilders.Create();
        var settings = builder.Configuration.GetSection("Orleans:Replication");
        settings["DataDirectory"] = data;
        settings["DisposableDataDirectory"] = isVoter ? "false" : "true";
        settings["ListenAddresses:0"] = $"/ip4/127.0.0.1/tcp/{own[0]}";
        settings["Discovery:0"] = $"127.0.0.1:{ports[0]}";
        settings["Voters"] = "1";
        settings["MaxVoters"] = "1";
        settings["ClusterSecret"] = "cluster-secret-of-the-stored-test-data";
        settings["LogSegmentBytes"] = "131072";
        settings["ProposalTimeout"] = "00:00:30";
        settings["ReadTimeout"] = "00:00:30";
        settings["RefuseBreakingChanges"] = "true";
        builder.Services.AddSingleton<SentNotices>();
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => cluster.ClusterId = "parcels");
            silo.Configure<ClusterOptions>(cluster => cluster.ServiceId = Silos.Service);
            silo.Configure<SiloMessagingOptions>(messaging => messaging.ResponseTimeout = TimeSpan.FromMinutes(2));
            silo.ConfigureEndpoints(IPAddress.Loopback, own[1], gatewayPort: 0);
            silo.AddRaftReplication().UseRaftClustering().AddRaftGrainStorageAsDefault();
            build(silo);
        });
        return builder.Build();
    }

    /// <summary>Starts a silo, uses it, and stops it in good order.</summary>
    public static async Task RunAsync(this IHost silo, Func<IServiceProvider, Task> use)
    {
        await using var disposal = (IAsyncDisposable)silo;
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        await silo.StartAsync(limit.Token);
        try
        {
            await use(silo.Services);
        }
        finally
        {
            await silo.StopAsync();
        }
    }

    public static IParcelGrain Parcel(this IServiceProvider services, string key) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<IParcelGrain>(key);

    // The class is private, so that only these silos have it.
    [GrainType(GrainType)]
    private sealed class ParcelGrain([PersistentState(State)] IPersistentState<Parcel> parcel, SentNotices sent) : Grain, IParcelGrain
    {
        public Task Register(string label)
        {
            parcel.State = new() { Label = label, Notices = [$"{label} is on its way"], ReturnAt = Deadline };
            return parcel.WriteStateAsync();
        }

        public Task Send()
        {
            parcel.State.Notices.ForEach(sent.Enqueue);
            parcel.State.Notices.Clear();
            return parcel.WriteStateAsync();
        }

        public Task<string?> GetLabel() => Task.FromResult(parcel.State.Label);
    }
}

/// <summary>The notices that the grains of one silo have sent.</summary>
internal sealed class SentNotices : ConcurrentQueue<string>;

public interface IParcelGrain : IGrainWithStringKey
{
    Task Register(string label);

    Task Send();

    Task<string?> GetLabel();
}

[GenerateSerializer]
public sealed class Parcel
{
    [Id(0)] public string? Label { get; set; }

    [Id(1)] public List<string> Notices { get; set; } = [];

    [Id(2)] public DateTimeOffset? ReturnAt { get; set; }

    [Id(3), Obsolete("The next build drops it.")] public int Pounds { get; set; } = 3;
}
#endif
