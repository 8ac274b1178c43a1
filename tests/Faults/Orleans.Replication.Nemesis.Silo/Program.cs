using System.Globalization;
using System.Net;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Console;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Nemesis.Silo.Activations;
using Orleans.Replication.Nemesis.Silo.Calls;
using Orleans.Replication.Nemesis.Silo.Holding;
using Orleans.Replication.Nemesis.Silo.Membership;
using Orleans.Replication.Nemesis.Silo.Mesh;
using Orleans.Replication.Nemesis.Silo.Providers;
using Orleans.Replication.Nemesis.Silo.Storage;

// One silo with one job, which it begins when it serves and reports on, a line of JSON for each event, on its standard output:
//   --job lock|election|activations|ordinary|first-call|calls|providers|members|mesh|storage
//   --name NAME --silo-port N --gateway-port N --lease SECONDS, Orleans:Replication:… for the replica,
//   --transport libp2p for Orleans' connections over libp2p, --missed-probes N before a silo is suspected,
//   --seed ADDRESS for a silo without a replica, --grain N for the job first-call,
//   --pause-ms N for the job mesh, and --http N --storage GROUP --address IP --grains true --leased true --money true for the job storage.
var builder = Host.CreateEmptyApplicationBuilder(null);
builder.Configuration.AddCommandLine(args);
var settings = builder.Configuration;
builder.Logging.SetMinimumLevel(LogLevel.Warning).AddFilter("Orleans.Replication", LogLevel.Information).AddSimpleConsole(console => console.TimestampFormat = "HH:mm:ss.fff ");
builder.Services.Configure<ConsoleLoggerOptions>(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
builder.UseOrleans(silo =>
{
    if (settings["seed"] is { } seed)
        UseWithoutReplica(silo, seed);
    else
        silo.Configure<RaftReplicationOptions>(options => options.RequireExistingCluster = false).AddRaftReplication();
    Configure(silo);
    if (settings["job"] == "ordinary")
        silo.UseRaftGrainDirectoryAsDefault();
    if (settings["transport"] == "libp2p")
        silo.UseLibp2pTransport();
    if (settings.GetValue<bool>("money"))
        silo.UseTransactions().AddRaftTransactionalStateStorageAsDefault(storage => storage.Group = settings["storage"]!);
    else
        silo.Configure<GrainTypeOptions>(types => types.Classes.ExceptWith([typeof(WalletGrain), typeof(AccountGrain)]));
});
builder.Services.Configure<SiloOptions>(silo => silo.SiloName = settings["name"]!);
if (settings["job"] == "members")
    builder.Services.Configure<ClusterMembershipOptions>(membership => membership.ProbeTimeout = MemberWatch.ProbeTimeout);
if (settings["missed-probes"] is not null)
    builder.Services.Configure<ClusterMembershipOptions>(membership => membership.NumMissedProbesLimit = Number("missed-probes"));
if (settings["job"] is "activations" or "ordinary" or "first-call" or "providers")
    builder.Services.Configure<RaftReplicationOptions>(replication => replication.ActivationLease = Lease());

// After the silo: it serves when the job begins, and until the job has ended.
var name = settings["name"]!;
builder.Services.AddSingleton(new SiloName(name));
builder.Services.AddSingleton<IHostedService>(services => settings["job"] switch
{
    "lock" => new Holder(name, new LockOffice(services.GetRequiredService<IGrainFactory>(), name, Lease()), Grains(services)),
    "election" => new Holder(name, new ElectionOffice(services.GetRequiredService<IGrainFactory>(), name, Lease()), Grains(services)),
    "activations" => ActivatorUtilities.CreateInstance<UniqueCalls>(services),
    "ordinary" => ActivatorUtilities.CreateInstance<OrdinaryCalls>(services),
    "first-call" => ActivatorUtilities.CreateInstance<FirstCall>(services, Number("grain")),
    "calls" => ActivatorUtilities.CreateInstance<LocalCalls>(services, name),
    "members" => ActivatorUtilities.CreateInstance<MemberWatch>(services, name),
    "mesh" => ActivatorUtilities.CreateInstance<MeshCalls>(
        services, name, settings["others"]!.Split(','), TimeSpan.FromMilliseconds(settings.GetValue("pause-ms", 100))),
    "providers" => ActivatorUtilities.CreateInstance<ProviderCalls>(services),
    "storage" => ActivatorUtilities.CreateInstance<StorageEndpoints>(services, Number("http")),
    var other => throw new ArgumentException($"There is no job '{other}'."),
});
using var host = builder.Build();
await host.RunAsync();

void Configure(ISiloBuilder silo) => silo
    .Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("nemesis", "nemesis"))
    .ConfigureEndpoints(IPAddress.Parse(settings["address"] ?? "127.0.0.1"), Number("silo-port"), Number("gateway-port"))
    // The job 'storage' also runs beside silos of the last release, which have Orleans' directory.
    .UseRaftClustering(clustering => clustering.UseRaftDirectory = settings["job"] != "storage")
    .AddRaftGrainStorageAsDefault(storage => storage.Group = settings["storage"] ?? storage.Group)
    .AddRaftGrainDirectory(ProviderCalls.Directory)
    .AddRaftLogConsistencyProviderAsDefault()
    .UseRaftReminderService()
    .Configure<ReminderOptions>(reminders => reminders.MinimumReminderPeriod = ProviderCalls.ReminderPeriod);

void UseWithoutReplica(ISiloBuilder silo, string seed) => silo
    .Configure<RaftReplicationOptions>(replication => replication.DataDirectory = settings["Orleans:Replication:DataDirectory"]!)
    .UseRemoteRaftReplication(access =>
    {
        access.Seeds = [seed];
        access.AccessToken = settings["Orleans:Replication:AccessToken"];
    });

int Number(string setting) => int.Parse(settings[setting]!, CultureInfo.InvariantCulture);

TimeSpan Lease() => TimeSpan.FromSeconds(Number("lease"));

static IGrainFactory Grains(IServiceProvider services) => services.GetRequiredService<IGrainFactory>();
