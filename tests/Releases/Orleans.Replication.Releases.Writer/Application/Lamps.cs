#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6 && !FORMAT_7
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

// The stored data contains these values, and the names of these types and grains. Do not change them.

/// <summary>
/// The data in the folder <c>lamps/</c>, from format 8 on: the state contracts of two builds that have served. The second
/// build has removed <see cref="ColouredLamp.Colour"/>, and has renamed <see cref="Countdown.Minutes"/>. That rename is
/// an accepted break.
/// </summary>
internal static class Lamps
{
    public const string DataFolder = "lamps/silo";

    /// <summary>What <c>StateContracts.Verify</c> has written for the second build, after it had run for the first.</summary>
    public const string ContractsFile = "lamps/StateContracts.txt";

    public const string GrainType = "lamp";
    public const string Binary = "binary";
    public const int PortCount = 2;

    // The grain classes are private, so that only these silos have them.
    public static Action<ISiloBuilder> FirstBuild => silo => AddBuild(silo, typeof(FirstLampGrain));

    public static Action<ISiloBuilder> SecondBuild => silo => AddSecondBuild(silo, typeof(SecondLampGrain));

    /// <summary>Like <see cref="SecondBuild"/>, with another grain class.</summary>
    public static void AddSecondBuild(ISiloBuilder silo, Type grainClass)
    {
        AddBuild(silo, grainClass);
        silo.AddRaftFormerTypeName(typeof(Countdown).FullName!, typeof(Delay));
    }

    /// <summary>Starts a single silo with <c>RefuseBreakingChanges</c>, uses it, and stops it in good order.</summary>
    public static async Task RunAsync(string data, int[] ports, Action<ISiloBuilder> build, Func<IServiceProvider, Task> use)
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
        settings["RefuseBreakingChanges"] = "true";
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => cluster.ClusterId = "lamps");
            silo.Configure<ClusterOptions>(cluster => cluster.ServiceId = Silos.Service);
            silo.Configure<SiloMessagingOptions>(messaging => messaging.ResponseTimeout = TimeSpan.FromMinutes(2));
            silo.ConfigureEndpoints(IPAddress.Loopback, ports[1], gatewayPort: 0);
            silo.UseRaftClustering();
            build(silo);
        });

        var host = builder.Build();
        await using var disposal = (IAsyncDisposable)host;
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        await host.StartAsync(limit.Token);
        try
        {
            await use(host.Services);
        }
        finally
        {
            await host.StopAsync();
        }
    }

    public static ILampGrain Lamp(this IServiceProvider services, string key) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<ILampGrain>(key);

    private static void AddBuild(ISiloBuilder silo, Type grainClass)
    {
        silo.AddRaftReplication();
        silo.AddRaftGrainStorageAsDefault();
        silo.AddRaftGrainStorage(Binary, (RaftGrainStorageOptions options) => options.UseBinarySerializer = true);
        silo.Services.PostConfigure<GrainTypeOptions>(types =>
        {
            types.Classes.RemoveWhere(type => type.Assembly == typeof(Lamps).Assembly);
            types.Classes.Add(grainClass);
        });
    }

    [GrainType(GrainType)]
    private sealed class FirstLampGrain(
        [PersistentState("lamp", Binary)] IPersistentState<ColouredLamp> lamp,
        [PersistentState("timer")] IPersistentState<Countdown> timer,
        [PersistentState("meter")] IPersistentState<PrepaidMeter> meter) : Grain, ILampGrain
    {
        public Task Install()
        {
            lamp.State = new() { Name = this.GetPrimaryKeyString(), Colour = "red", Watts = 40 };
            timer.State = new() { Minutes = 15 };
            meter.State = new() { CreditCents = 1250 };
            return Task.WhenAll(lamp.WriteStateAsync(), timer.WriteStateAsync(), meter.WriteStateAsync());
        }

        public Task<string> Describe() => Task.FromResult(
            $"{lamp.State.Name} {lamp.State.Colour} {lamp.State.Watts} W, {timer.State.Minutes} min, {meter.State.CreditCents} ct");
    }

    [GrainType(GrainType)]
    private sealed class SecondLampGrain(
        [PersistentState("lamp", Binary)] IPersistentState<PlainLamp> lamp,
        [PersistentState("timer")] IPersistentState<Delay> timer,
        [PersistentState("meter")] IPersistentState<PrepaidMeter> meter) : Grain, ILampGrain
    {
        public Task Install()
        {
            lamp.State = new() { Name = this.GetPrimaryKeyString(), Watts = 9 };
            timer.State = new() { Seconds = 30 };
            meter.State = new() { CreditCents = 500 };
            return Task.WhenAll(lamp.WriteStateAsync(), timer.WriteStateAsync(), meter.WriteStateAsync());
        }

        public Task<string> Describe() => Task.FromResult($"{lamp.State.Name} {lamp.State.Watts} W, {meter.State.CreditCents} ct");
    }
}

public interface ILampGrain : IGrainWithStringKey
{
    Task Install();

    Task<string> Describe();
}

[GenerateSerializer]
public sealed class ColouredLamp
{
    [Id(0)] public string? Name { get; set; }

    [Id(1)] public string? Colour { get; set; }

    [Id(2)] public int Watts { get; set; }
}

[GenerateSerializer]
public sealed class PlainLamp
{
    [Id(0)] public string? Name { get; set; }

    [Id(2)] public int Watts { get; set; }
}

[GenerateSerializer]
public sealed class Countdown
{
    [Id(0)] public int Minutes { get; set; }
}

[GenerateSerializer]
public sealed class Delay
{
    [Id(0)] public int Seconds { get; set; }
}

[GenerateSerializer]
public sealed class PrepaidMeter
{
    [Id(0)] public int CreditCents { get; set; }
}
#endif
