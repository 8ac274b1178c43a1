using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What the tokens of clients allow.</summary>
internal static class Rights
{
    private const string GatewayToken = "the-token-of-the-front-end";

    private static readonly Caller Grain = new(GrainId.Create("replicated", "called"));

    [Scenario]
    public static Task The_gateway_token_finds_the_gateways_by_name(Simulation sim) => CallAsync(sim, false, (client, node) =>
        client.UseRaftClustering(options => (options.Seeds, options.GatewayToken) = ([.. node.Deployment.Seeds], GatewayToken + "-old")));

    [Scenario]
    public static async Task The_gateway_token_calls_grains_over_libp2p_and_reads_no_data(Simulation sim)
    {
        var client = await CallAsync(sim, true, (client, node) =>
            client.UseLibp2pTransport(options => (options.Seeds, options.GatewayToken) = ([.. node.Deployment.Seeds], GatewayToken)));
        await RequireRefusalAsync(client.CallAsync(ReadCatalogAsync), sim, "AccessToken");
        await client.CallAsync(services => Grain.AddAsync(services, 2));
    }

    [Scenario]
    public static async Task The_access_token_registers_names_and_does_nothing_that_only_members_do(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { HasWorker = true }, []);
        await world.StartAsync();
        await sim.Delay(Seconds(10));
        var worker = world.Deployment.Nodes[^1];
        var (catalog, own) = (await worker.CallAsync(ReadCatalogAsync), await AddressOfAsync(worker));
        var storage = catalog.Find("storage/Default")!;
        var added = CatalogTable.Change(catalog, new() { Put = { new CatalogEntry(storage) { Name = "storage/new" } } });
        await RefuseAsync(CatalogTable.Change(catalog, new() { Remove = { storage.Name } }), "remove a name");
        await RefuseAsync(CatalogTable.Change(catalog, new() { Put = { new CatalogEntry(storage) { Name = "group/new" } } }), "a group");
        await RefuseAsync(CatalogTable.Change(catalog, new() { Put = { new CatalogEntry(storage) { Move = new() } } }), "a move");
        await RefuseAsync(new(added.Table, added.Key, added.Payload, null), "has not read");
        foreach (var silo in await Task.WhenAll(world.Deployment.Silos.Select(AddressOfAsync)))
        {
            await RefuseAsync(LeaseTable.ToCommand(new(silo, LeaseWish.Release, 0, LeaseHolder.MinLength, 0, [])), "has replicas");
            await RefuseAsync(LeaseTable.ToCommand(new(own, LeaseWish.Nothing, 0, LeaseHolder.MinLength, 0, [silo])), "is active");
        }

        var row = new MembershipCommand.Write("simulated", new() { SiloAddress = own }, 0, 1, worker.PeerId);
        await RefuseAsync(new(MembershipStateTable.TableName, new MembershipKeys(row.Cluster).Version, row.Encode(), null), "register");
        sim.Require((await ProposeAsync(added)).Status == CommandStatus.Ok, "A refused command has changed the catalog.");
        sim.Require((await ProposeAsync(added)).Status == CommandStatus.VersionMismatch, "An older version is only a conflict.");
        await world.Deployment.WaitForAsync(world.Deployment.Nodes, "lease");

        Task<CommandResult> ProposeAsync(Command command) =>
            worker.CallAsync(services => GroupOf(services).ProposeAsync(command, CancellationToken.None).AsTask());

        Task RefuseAsync(Command command, string reason) => RequireRefusalAsync(ProposeAsync(command), sim, reason);
    }

    private static async Task<Node> CallAsync(Simulation sim, bool overLibp2p, Action<IClientBuilder, Node> configure)
    {
        var deployment = new Deployment(sim, Settings.Default(sim) with
        {
            Silos = 1,
            HasClient = true,
            CallsOverLibp2p = overLibp2p,
            Client = configure,
            More = silo => silo.Configure<RaftReplicationOptions>(options =>
                (options.GatewayToken, options.PreviousGatewayToken) = (GatewayToken, GatewayToken + "-old")),
        });
        await deployment.StartAsync();
        await deployment.Nodes[^1].CallAsync(services => Grain.AddAsync(services, 1));
        sim.Require(await deployment.Silos[0].CallAsync(Grain.ReadAsync) is [1], "The call has not arrived.");
        return deployment.Nodes[^1];
    }

    private static async Task RequireRefusalAsync(Task call, Simulation sim, string reason)
    {
        await Task.WhenAny(call);
        sim.Require(call.Exception?.Message.Contains(reason, StringComparison.Ordinal) == true, $"No refusal says '{reason}'. {call.Exception}");
    }

    private static IGroupClient GroupOf(IServiceProvider services) => services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);

    private static Task<SiloAddress> AddressOfAsync(Node node) =>
        node.CallAsync(services => Task.FromResult(services.GetRequiredService<ILocalSiloDetails>().SiloAddress));

    private static async Task<CatalogContent> ReadCatalogAsync(IServiceProvider services)
    {
        using var table = await GroupOf(services).ReadAsync(CatalogTable.TableName, [new(default, null)], CancellationToken.None);
        return CatalogTable.Read(table);
    }
}
