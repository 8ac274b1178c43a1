using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Hosting;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Compatibility;

/// <summary>The calls that add providers, in all their forms. An ambiguous call would fail the build.</summary>
public sealed class OverloadTests
{
    private static readonly Dictionary<string, Action<ISiloBuilder>> Forms = new()
    {
        ["options"] = silo => silo
            .AddRaftGrainStorage("n", o => o.Group = "g").AddRaftGrainStorageAsDefault(o => o.Group = "g")
            .AddRaftGrainDirectory("n", o => o.Group = "g").UseRaftGrainDirectoryAsDefault(o => o.Group = "g")
            .AddRaftLogConsistencyProvider("n", o => o.Group = "g").AddRaftLogConsistencyProviderAsDefault(o => o.Group = "g")
            .AddRaftTransactionalStateStorage("n", o => o.Group = "g").AddRaftTransactionalStateStorageAsDefault(o => o.Group = "g")
            .UseRaftReminderService(o => o.Group = "g"),
        ["options builder"] = silo => silo
            .AddRaftGrainStorage("n", o => o.Bind(Section)).AddRaftGrainStorageAsDefault(o => o.Bind(Section))
            .AddRaftGrainDirectory("n", o => o.Bind(Section)).UseRaftGrainDirectoryAsDefault(o => o.Bind(Section))
            .AddRaftLogConsistencyProvider("n", o => o.Bind(Section)).AddRaftLogConsistencyProviderAsDefault(o => o.Bind(Section))
            .AddRaftTransactionalStateStorage("n", o => o.Bind(Section)).AddRaftTransactionalStateStorageAsDefault(o => o.Bind(Section))
            .UseRaftReminderService(o => o.Configure<IConfiguration>((options, _) => options.Group = "g")),
        ["a lambda that fits both"] = silo => silo
            .AddRaftGrainStorage("n", o => Section.Bind(o)).AddRaftGrainStorageAsDefault(o => Section.Bind(o))
            .AddRaftGrainDirectory("n", o => Section.Bind(o)).UseRaftGrainDirectoryAsDefault(o => Section.Bind(o))
            .AddRaftLogConsistencyProvider("n", o => Section.Bind(o)).AddRaftLogConsistencyProviderAsDefault(o => Section.Bind(o))
            .AddRaftTransactionalStateStorage("n", o => Section.Bind(o)).AddRaftTransactionalStateStorageAsDefault(Section.Bind)
            .UseRaftReminderService(Section.Bind),
        ["services with options"] = silo => silo.Services
            .AddRaftGrainStorage("n", o => o.Group = "g").AddRaftGrainStorageAsDefault(o => o.Group = "g")
            .AddRaftGrainDirectory("n", o => o.Group = "g").UseRaftGrainDirectoryAsDefault(o => o.Group = "g")
            .AddRaftLogConsistencyProvider("n", o => o.Group = "g").AddRaftLogConsistencyProviderAsDefault(o => o.Group = "g")
            .AddRaftTransactionalStateStorage("n", o => o.Group = "g").AddRaftTransactionalStateStorageAsDefault(o => o.Group = "g")
            .UseRaftReminderService(o => o.Group = "g"),
        ["services with options builder"] = silo => silo.Services
            .AddRaftGrainStorage("n", o => o.Bind(Section)).AddRaftGrainStorageAsDefault(o => o.Bind(Section))
            .AddRaftGrainDirectory("n", o => o.Bind(Section)).UseRaftGrainDirectoryAsDefault(o => o.Bind(Section))
            .AddRaftLogConsistencyProvider("n", o => o.Bind(Section)).AddRaftLogConsistencyProviderAsDefault(o => o.Bind(Section))
            .AddRaftTransactionalStateStorage("n", o => o.Bind(Section)).AddRaftTransactionalStateStorageAsDefault(o => o.Bind(Section))
            .UseRaftReminderService(o => o.Bind(Section)),
    };

    public static TheoryData<string> FormNames => [.. Forms.Keys];

    private static IConfiguration Section => new ConfigurationBuilder().AddInMemoryCollection([new("Group", "g")]).Build();

    [Theory]
    [MemberData(nameof(FormNames))]
    public void Every_form_adds_the_providers_with_their_options(string form)
    {
        using var host = Build(silo => Forms[form](silo.AddRaftReplication().UseRaftClustering()));

        Assert.All(GroupsOfProviders(host.Services), group => Assert.Equal("g", group));
        Assert.NotNull(host.Services.GetKeyedService<ILogViewAdaptorFactory>("n"));
        Assert.NotNull(host.Services.GetService<IReminderTable>());
    }

    [Fact]
    public void An_empty_lambda_and_null_and_no_argument_keep_the_defaults()
    {
        using var host = Build(silo =>
        {
            silo.AddRaftReplication().UseRaftClustering(_ => { }).UseRaftClustering(null).UseRaftClustering()
                .AddRaftGrainStorage("n", _ => { }).AddRaftGrainStorageAsDefault(null)
                .AddRaftGrainDirectory("n", null).UseRaftGrainDirectoryAsDefault(_ => { })
                .AddRaftLogConsistencyProvider("n", delegate { }).AddRaftLogConsistencyProviderAsDefault(configureOptions: default)
                .AddRaftStreams("a", _ => { }).AddRaftStreams("b", null, _ => { }).AddRaftStreams("c", configureStream: _ => { });
            silo.Services.AddRaftTransactionalStateStorage("n", _ => { }).AddRaftTransactionalStateStorageAsDefault()
                .UseRaftReminderService(null).UseRaftReminderService(_ => { }).UseRaftReminderService();
        });

        Assert.All(GroupsOfProviders(host.Services), group => Assert.Equal("default", group));
    }

    [Fact]
    public void Clustering_and_streams_of_a_silo_take_an_options_builder()
    {
        var configured = false;
        using var host = Build(silo =>
        {
            silo.AddRaftReplication().UseRaftClustering(o => o.Bind(Section));
            silo.AddRaftStreams("a", o => o.Bind(Section), _ => configured = true);
            silo.AddRaftStreams("b", o => o.Configure(options => options.Queues = 7)).AddRaftStreams("c", o => o.Queues = 8);
            silo.Services.AddHealthChecks().AddRaftReplicationHealthChecks(HealthStatus.Degraded);
        });

        Assert.Equal("g", Get<RaftClusteringOptions>(host.Services).Group);
        Assert.Equal("g", Get<RaftStreamOptions>(host.Services, "a").Group);
        Assert.Equal((7, 8), (Get<RaftStreamOptions>(host.Services, "b").Queues, Get<RaftStreamOptions>(host.Services, "c").Queues));
        Assert.True(configured);
        Assert.Contains(
            Get<HealthCheckServiceOptions>(host.Services).Registrations,
            check => check is { Name: "raft-replication-live", FailureStatus: HealthStatus.Degraded });
    }

    [Fact]
    public void Clustering_and_streams_of_a_client_take_every_form()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client =>
        {
            client.UseRaftClustering("a").UseRaftClustering(o => o.Seeds.Add("b")).UseRaftClustering(_ => { })
                .UseRaftClustering(o => o.Configure(options => options.Seeds.Add("c")))
                .AddRaftStreams("a", o => o.Bind(Section)).AddRaftStreams("b", null).AddRaftStreams("c", _ => { });
            client.UseRaftClustering("d", "e");
            client.AddRaftStreams("d", o => o.Bind(Section));
            client.AddRaftReplication(o => o.ClusterId = "cluster");
        });
        using var services = builder.Services.BuildServiceProvider();

        Assert.Equal(["a", "b", "c", "d", "e"], Get<RaftGatewayListOptions>(services).Seeds);
        Assert.Equal(("g", "g"), (Get<RaftStreamOptions>(services, "a").Group, Get<RaftStreamOptions>(services, "d").Group));
        Assert.Equal("cluster", Get<RaftAccessOptions>(services).ClusterId);
    }

    [Fact]
    public async Task A_silo_runs_with_services_that_were_added_before_Orleans()
    {
        using var folder = new TestFolder();
        var ports = FreePorts.Take(2);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection([new("Orleans:LogConsistency:named:ProviderType", "Raft")]);
        builder.Services.AddRaftReplication(o => o.DataDirectory = folder.Sub("silo")).AddRaftGrainStorage("n")
            .AddReplicatedTable("default", (_, group) => new NamedTable($"table of {group}"));
        builder.UseOrleans(silo => silo.UseSmallCaches().FoundFreely().UseLocalhostClustering(ports[0], ports[1]).AddRaftReplication());
        using var host = builder.Build();
        await host.StartInTimeAsync();
        try
        {
            var storage = host.Services.GetRequiredKeyedService<IGrainStorage>("n");
            var (grain, read) = (GrainId.Create("type", "key"), new GrainState<Basket>(new()));
            await storage.WriteStateAsync("state", grain, new GrainState<Basket>(new() { Total = 5 }));
            await storage.ReadStateAsync("state", grain, read);

            Assert.Equal(5, read.State!.Total);
            Assert.Contains(host.Services.GetRequiredService<IReplicationHost>().GetGroup("default").Tables,
                table => table.Name == "table of default");
            Assert.Single(host.Services.GetKeyedServices<ILogViewAdaptorFactory>("named"));
        }
        finally
        {
            await host.StopInTimeAsync();
        }
    }

    private static IHost Build(Action<ISiloBuilder> configure) => TestHosts.Silo(silo => configure(silo.UseSmallCaches().FoundFreely()));

    private static TOptions Get<TOptions>(IServiceProvider services, string name = "") =>
        services.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name);

    private static string[] GroupsOfProviders(IServiceProvider services) =>
    [
        Get<RaftGrainStorageOptions>(services, "n").Group, Get<RaftGrainStorageOptions>(services, "Default").Group,
        Get<RaftGrainDirectoryOptions>(services, "n").Group, Get<RaftGrainDirectoryOptions>(services, "default").Group,
        Get<RaftLogConsistencyOptions>(services, "n").Group, Get<RaftLogConsistencyOptions>(services, "Default").Group,
        Get<RaftTransactionalStateOptions>(services, "n").Group, Get<RaftTransactionalStateOptions>(services, "Default").Group,
        Get<RaftReminderOptions>(services).Group,
    ];

    private sealed class NamedTable(string name) : IReplicatedTable
    {
        public string Name => name;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => CommandOutcome.Ok();
    }
}
