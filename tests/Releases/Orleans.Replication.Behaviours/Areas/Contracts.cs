using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Orleans.Configuration;
using Orleans.Replication.Testing;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>Right edits of stored classes, as <see cref="StateContracts"/> and a starting silo judge them.</summary>
/// <remarks>Those that call <c>Verify</c> run alone, because it depends on the environment variable <c>CI</c>.</remarks>
public static partial class Contracts
{
    public enum Plan { Free, Trial }

    public enum PlanWithoutTrial { Free }

    public enum PlanWithTeam { Free, Team }

    /// <summary>A checked-in file and an accepted break must outlast an upgrade of the library.</summary>
    [Behaviour(Alone = true)]
    public static Task CheckedInFile(Facts facts) => WithFileAsync(async path =>
    {
        Verify(path, typeof(RichKeeper));
        var lines = File.ReadAllLines(path).Where(line => line.Length > 0 && !line.TrimStart().StartsWith('#')).ToList();
        lines.ForEach(line => facts.Note("a line", line));
        await File.WriteAllLinesAsync(path, lines);
        Environment.SetEnvironmentVariable("CI", "true");
        await facts.Try("on a build server", () => Task.FromResult(Verify(path, typeof(RichKeeper))));
        facts.Note("the entry for a break", FindPermit(path, typeof(FirstKeeper)));
    });

    /// <summary>A test may require that there are no notes.</summary>
    [Behaviour(Alone = true)]
    public static Task OwnSerializer(Facts facts) => WithFileAsync(path =>
    {
        StateContracts.Verify(Configure, path);
        facts.Note("the notes for an unchanged build", StateContracts.Verify(Configure, path).Count);
        return Task.CompletedTask;

        static void Configure(ISiloBuilder silo) => silo.UseBuild(typeof(FirstKeeper)).AddRaftGrainStorage(
            "Default", options => options.Configure(storage => storage.GrainStorageSerializer = new TextSerializer()));
    });

    [Behaviour(Alone = true)]
    public static Task RemovedInSteps(Facts facts) => WithFileAsync(async path =>
    {
        Verify(path, typeof(FirstKeeper));
        await facts.Try("an edit that only removes", () => Task.FromResult(Verify(path, typeof(ShortKeeper)).Count));
        await facts.Try("a new member in the next build", () => Task.FromResult(Verify(path, typeof(WeighedKeeper)).Count));
    });

    [Behaviour(Alone = true)]
    public static Task ObsoleteMember(Facts facts) => WithFileAsync(async path =>
    {
        Verify(path, typeof(FirstKeeper));
        Verify(path, typeof(MarkedKeeper));
        await facts.Try("it goes, and another comes", () => Task.FromResult(Verify(path, typeof(WeighedKeeper)).Count));
    });

    /// <summary>JSON stores the names of this enum, so the number of a value has no meaning.</summary>
    [Behaviour(Alone = true)]
    public static Task EnumGrowsAfterRemoval(Facts facts) => WithFileAsync(async path =>
    {
        Verify(path, typeof(TrialKeeper));
        Verify(path, typeof(FreeKeeper), FindPermit(path, typeof(FreeKeeper)));
        await facts.Try("a new last value", () => Task.FromResult(Verify(path, typeof(TeamKeeper)).Count));
    });

    /// <summary>The same edits, with <c>RefuseBreakingChanges</c>. No record has the removed value.</summary>
    [Behaviour]
    public static async Task SiloWithGrownEnum(Facts facts)
    {
        var build = typeof(TrialKeeper);
        string? permit = null;
        await using var cluster = await Cluster.StartAsync(silo => Configure(silo, build, permit), ["RefuseBreakingChanges=true"]);
        await Builds.StoreAsync(cluster.Silos[0], "ann", new Subscription());
        build = typeof(FreeKeeper);
        try
        {
            await cluster.RestartAsync();
        }
        catch (ReplicationConfigurationException error)
        {
            permit = Permit().Match(error.Message).Value;
        }

        await cluster.RestartAsync();
        build = typeof(TeamKeeper);
        permit = null;
        await facts.Try("the start with a new last value", cluster.RestartAsync);
    }

    /// <summary>A deployment asks a new silo for its alarms, before it sends any request to that silo.</summary>
    [Behaviour]
    public static async Task BreakBesideConverter(Facts facts, Tool tool)
    {
        var build = typeof(MaskedKeeper);
        await using var cluster = await Cluster.StartAsync(silo => Configure(silo, build), ["RefuseBreakingChanges=false"]);
        await Builds.StoreAsync(cluster.Silos[0], "ann", new Customer { Account = "DE12", Credit = 5 });
        await cluster.SettleAsync();
        build = typeof(MisreadingKeeper);
        await cluster.RestartAsync();
        await cluster.SettleAsync();
        facts.Note("an alarm before the first request", await HasAlarmAsync(tool, cluster));
    }

    /// <summary>The state has no record, so its class may change freely. No silo of the former build runs any more.</summary>
    [Behaviour]
    public static async Task FirstRecordBesideConverter(Facts facts, Tool tool)
    {
        var build = typeof(MaskedKeeper);
        await using var cluster = await Cluster.StartAsync(silo => Configure(silo, build), ["RefuseBreakingChanges=false"]);
        await cluster.SettleAsync();
        build = typeof(MisreadingKeeper);
        await cluster.RestartAsync();
        await cluster.SettleAsync();
        await Builds.StoreAsync(cluster.Silos[0], "ann", new RenamedCustomer { Account = "DE12", Balance = 5 });
        await cluster.SettleAsync();
        facts.Note("an alarm", await HasAlarmAsync(tool, cluster));
    }

    /// <summary>The former build has never stored the state. The new build changes its class, and stores the first record.</summary>
    [Behaviour]
    public static async Task FirstRecordDuringRollout(Facts facts, Tool tool)
    {
        var newBuild = typeof(MaskedKeeper);
        var started = 0;
        await using var cluster = await Cluster.StartAsync(silos: 3, settings: ["RefuseBreakingChanges=true"], configure: silo => silo
            .UseBuild(name => name == "silo-0" ? newBuild : typeof(MaskedKeeper))
            .AddStartupTask(WaitForOthersAsync, ServiceLifecycleStage.First + 1)
            .AddStartupTask((_, _) => Task.FromResult(Interlocked.Increment(ref started)), ServiceLifecycleStage.Last));
        await cluster.SettleAsync();
        newBuild = typeof(MisreadingKeeper);
        started = 0;
        await cluster.RestartAsync();
        await Builds.StoreAsync(cluster.Silos[0], "ann", new RenamedCustomer { Account = "DE12", Balance = 5 });
        await cluster.SettleAsync();
        facts.Note("an alarm", await HasAlarmAsync(tool, cluster));

        Task WaitForOthersAsync(IServiceProvider silo, CancellationToken stopping) =>
            newBuild != typeof(MaskedKeeper) && silo.GetRequiredService<ILocalSiloDetails>().Name == "silo-0"
                ? Wait.For("the silos of the former build run", () => Volatile.Read(ref started) >= 2).WaitAsync(stopping)
                : Task.CompletedTask;
    }

    private static async Task<bool> HasAlarmAsync(Tool tool, Cluster cluster) =>
        JsonNode.Parse((await tool.RunAsync(cluster, "status --json")).Output)!.ToJsonString()
            .Contains("would misread", StringComparison.Ordinal);

    private static async Task WithFileAsync(Func<string, Task> test)
    {
        var folder = Directory.CreateTempSubdirectory("contracts");
        var (ci, output) = (Environment.GetEnvironmentVariable("CI"), Console.Out);
        Environment.SetEnvironmentVariable("CI", null);

        // Verify prints its notes, and the standard output is for the facts.
        Console.SetOut(TextWriter.Null);
        try
        {
            await test(Path.Combine(folder.FullName, "StateContracts.txt"));
        }
        finally
        {
            Console.SetOut(output);
            Environment.SetEnvironmentVariable("CI", ci);
            folder.Delete(recursive: true);
        }
    }

    private static IReadOnlyList<string> Verify(string path, Type build, string? permit = null) =>
        StateContracts.Verify(silo => Configure(silo.AddRaftGrainStorageAsDefault(), build, permit), path);

    private static string FindPermit(string path, Type build)
    {
        try
        {
            Verify(path, build);
        }
        catch (ReplicationConfigurationException error) when (Permit().Match(error.Message) is { Success: true } permit)
        {
            return permit.Value;
        }

        throw new InvalidOperationException($"{build.Name} has no break.");
    }

    private static void Configure(ISiloBuilder silo, Type build, string? permit = null)
    {
        silo.UseBuild(build);
        if (permit is not null)
            silo.Configure<RaftReplicationOptions>(options => options.CatalogChanges.Add(permit));

        // In an application, each build would have the same class name.
        var state = build.BaseType!.GenericTypeArguments[0];
        Type[][] editions =
        [
            [typeof(Article), typeof(MarkedArticle), typeof(ShortArticle), typeof(WeighedArticle)],
            [typeof(Subscription), typeof(FreeSubscription), typeof(TeamSubscription)],
            [typeof(Customer), typeof(RenamedCustomer)],
        ];
        foreach (var former in editions.Where(all => all.Contains(state)).SelectMany(all => all.TakeWhile(one => one != state)))
            silo.AddRaftFormerTypeName(former.FullName!, state);
    }

    [GeneratedRegex("""contract[^\s"']*keeper[^\s"']*""")]
    private static partial Regex Permit();

    [GenerateSerializer]
    public sealed class Article
    {
        [Id(0)] public int Price { get; set; }

        [Id(1)] public string? Colour { get; set; }
    }

    [GenerateSerializer]
    public sealed class MarkedArticle
    {
        [Id(0)] public int Price { get; set; }

        [Id(1), Obsolete("The next build removes it.")] public string? Colour { get; set; }
    }

    [GenerateSerializer]
    public sealed class ShortArticle
    {
        [Id(0)] public int Price { get; set; }
    }

    [GenerateSerializer]
    public sealed class WeighedArticle
    {
        [Id(0)] public int Price { get; set; }

        [Id(2)] public double Weight { get; set; }
    }

    [GenerateSerializer]
    public sealed class Subscription
    {
        [Id(0), JsonConverter(typeof(StringEnumConverter))] public Plan Plan { get; set; }
    }

    [GenerateSerializer]
    public sealed class FreeSubscription
    {
        [Id(0), JsonConverter(typeof(StringEnumConverter))] public PlanWithoutTrial Plan { get; set; }
    }

    [GenerateSerializer]
    public sealed class TeamSubscription
    {
        [Id(0), JsonConverter(typeof(StringEnumConverter))] public PlanWithTeam Plan { get; set; }
    }

    [GenerateSerializer]
    public sealed class Customer
    {
        [Id(0), JsonConverter(typeof(Reversed))] public string? Account { get; set; }

        [Id(1)] public int Credit { get; set; }
    }

    [GenerateSerializer]
    public sealed class RenamedCustomer
    {
        [Id(0), JsonConverter(typeof(Reversed))] public string? Account { get; set; }

        [Id(1)] public int Balance { get; set; }
    }

    [GenerateSerializer]
    public sealed record Tree<T>(T Value, List<Tree<T>> Children, Tree<string>? Labels);

    [GenerateSerializer]
    public abstract record Payment(decimal Amount);

    [GenerateSerializer]
    public sealed record CardPayment(decimal Amount, Customer Holder) : Payment(Amount);

    [GenerateSerializer]
    public sealed class Ledger
    {
        [Id(0)] public Dictionary<Plan, Tree<MarkedArticle>> Articles { get; set; } = [];

        [Id(1)] public List<Payment> Payments { get; set; } = [];

        [Id(2)] public (int Count, DateTime? Since) Total { get; set; }

        [Id(3)] public long Price { get; set; }
    }

    public sealed class Reversed : JsonConverter<string>
    {
        public override void WriteJson(JsonWriter writer, string? value, JsonSerializer serializer) =>
            writer.WriteValue(string.Concat((value ?? "").Reverse()));

        public override string ReadJson(
            JsonReader reader, Type objectType, string? existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            string.Concat($"{reader.Value}".Reverse());
    }

    private sealed class TextSerializer : IGrainStorageSerializer
    {
        public BinaryData Serialize<T>(T? input) => BinaryData.FromObjectAsJson(input);

        public T? Deserialize<T>(BinaryData input) => input.ToObjectFromJson<T>();
    }

    [GrainType(Builds.GrainType)]
    private sealed class FirstKeeper([PersistentState("state")] IPersistentState<Article> state)
        : Builds.Keeper<Article>(state);

    [GrainType(Builds.GrainType)]
    private sealed class MarkedKeeper([PersistentState("state")] IPersistentState<MarkedArticle> state)
        : Builds.Keeper<MarkedArticle>(state);

    [GrainType(Builds.GrainType)]
    private sealed class ShortKeeper([PersistentState("state")] IPersistentState<ShortArticle> state)
        : Builds.Keeper<ShortArticle>(state);

    [GrainType(Builds.GrainType)]
    private sealed class WeighedKeeper([PersistentState("state")] IPersistentState<WeighedArticle> state)
        : Builds.Keeper<WeighedArticle>(state);

    [GrainType(Builds.GrainType)]
    private sealed class TrialKeeper([PersistentState("state")] IPersistentState<Subscription> state)
        : Builds.Keeper<Subscription>(state);

    [GrainType(Builds.GrainType)]
    private sealed class FreeKeeper([PersistentState("state")] IPersistentState<FreeSubscription> state)
        : Builds.Keeper<FreeSubscription>(state);

    [GrainType(Builds.GrainType)]
    private sealed class TeamKeeper([PersistentState("state")] IPersistentState<TeamSubscription> state)
        : Builds.Keeper<TeamSubscription>(state);

    [GrainType(Builds.GrainType)]
    private sealed class MaskedKeeper([PersistentState("state")] IPersistentState<Customer> state)
        : Builds.Keeper<Customer>(state);

    [GrainType(Builds.GrainType)]
    private sealed class MisreadingKeeper([PersistentState("state")] IPersistentState<RenamedCustomer> state)
        : Builds.Keeper<RenamedCustomer>(state);

    [GrainType(Builds.GrainType)]
    private sealed class RichKeeper([PersistentState("state")] IPersistentState<Ledger> state)
        : Builds.Keeper<Ledger>(state);
}
