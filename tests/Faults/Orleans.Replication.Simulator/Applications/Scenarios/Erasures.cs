using System.Text;
using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Follows "Erase one person" in the manual, and searches all files of all silos.</summary>
internal static class Erasures
{
    private const string Passport = "Zq7#Xk4471902$wVb";

    private static readonly GrainId Person = GrainId.Create("person", "7");

    public enum Placement
    {
        Group,
        Shards,
    }

    [Scenario]
    public static async Task After_compact_no_file_has_an_erased_value(Simulation sim, Placement placement)
    {
        var settings = Settings.Default(sim) with
        {
            HasShards = placement == Placement.Shards,
            Place = placement == Placement.Shards ? Settings.Set : Settings.Group,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.SnapshotsKept = 3),
        };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored")]);
        await world.StartAsync();
        var (terminal, silos) = (world.Terminal, world.Deployment.Silos);
        await StoreAsync(silos[0], "cleared");
        await StoreAsync(silos[1], "deleted");
        await terminal.RequireAsync("compact");
        await StoreAsync(silos[1], "cleared");
        await world.Users.CheckAsync(wakesAll: true);

        // The group also stores the result of this operation, for a retry.
        await silos[2].CallAsync(services => NoteIn(services).WriteAsync(Passport, expectedVersion: 0).AsTask());
        await silos[2].CallAsync(services => NoteIn(services).ApplyAsync(new TakeNote()).AsTask());
        await ChangeAsync(silos[0], "cleared", (storage, state) => storage.ClearStateAsync("cleared", Person, state));
        var entry = JsonNode.Parse((await terminal.RequireAsync($"state get {Person} deleted")).Output)!;
        await terminal.RequireAsync($"state delete {Person} deleted --etag {entry["etag"]}");
        sim.Require(Search(sim, Passport).Exists(file => file.EndsWith(".sst", StringComparison.Ordinal)), "The search finds no value in a state.");

        await terminal.RequireAsync("compact");

        sim.Require(Search(sim, Passport) is [], $"These files have the value: {string.Join(", ", Search(sim, Passport))}");
        foreach (var silo in silos)
            silo.Machine.LosePower();
        world.Heal();
        await world.Deployment.WaitForAsync(silos, "ready");
        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task Compact_names_each_former_copy_and_deletes_none(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("stored")]);
        await world.StartAsync();
        string[] names =
        [
            "before-20300101T000000000Z", "set-aside-1", "restoring-1", "backup-copies/default+1", "groups/default.before-1",
            "groups/default/quarantine-1", "groups/retired",
        ];
        var data = world.Deployment.Silos[^1].Machine.Folder;
        var copies = Array.ConvertAll(names, name => Directory.CreateDirectory(Path.Combine(data, name)).FullName);
        Directory.CreateDirectory(Path.Combine(data, "uploads"));

        var all = await world.Terminal.RunAsync("compact");
        var one = await world.Terminal.RunAsync("compact --group default");

        sim.Require(all.ExitCode == Cli.ExitCodes.NotDone && copies.All(all.Says) && copies.All(Directory.Exists), $"{all}");
        sim.Require(copies.SkipLast(1).All(one.Says) && !one.Says(copies[^1]), $"{one}");
        Array.ForEach(copies, Directory.Delete);
        await world.Terminal.RequireAsync("compact");
    }

    /// <summary>Returns the files of all machines that contain a text.</summary>
    public static List<string> Search(Simulation sim, string text) =>
    [
        .. Directory.GetFiles(sim.PathOf(""), "*", SearchOption.AllDirectories)
            .Where(file => new FileInfo(file).Length > 0 && Read(file).AsSpan().IndexOf(Encoding.UTF8.GetBytes(text)) >= 0),
    ];

    private static byte[] Read(string file)
    {
        using var handle = File.OpenHandle(file, share: FileShare.ReadWrite | FileShare.Delete);
        var bytes = new byte[RandomAccess.GetLength(handle)];
        RandomAccess.Read(handle, bytes, fileOffset: 0);
        return bytes;
    }

    private static IReplicatedState<string> NoteIn(IServiceProvider services) =>
        services.GetRequiredService<IReplicationGroup>().GetState(new StateReference<string>(Person, "note"));

    private static Task<bool> StoreAsync(Node silo, string name) => ChangeAsync(silo, name, (storage, state) =>
    {
        state.State = [Passport];
        return storage.WriteStateAsync(name, Person, state);
    });

    private static Task<bool> ChangeAsync(Node silo, string name, Func<IGrainStorage, GrainState<List<string>>, Task> change) =>
        silo.CallAsync(async services =>
        {
            var storage = services.GetRequiredService<IGrainStorage>();
            var state = new GrainState<List<string>>([]);
            await storage.ReadStateAsync(name, Person, state);
            await change(storage, state);
            return true;
        });
}

/// <summary>Empties a note, and returns its text.</summary>
[GenerateSerializer, Alias("TakeNote")]
internal sealed record TakeNote : IReplicatedOperation<string, string>
{
    public OperationResult<string, string> Apply(string state, in OperationContext context) => ("", state);
}
