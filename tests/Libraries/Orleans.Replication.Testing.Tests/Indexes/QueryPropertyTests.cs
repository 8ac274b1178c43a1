using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>Compares each kind of query with LINQ over the same states, for each type of key.</summary>
public sealed class QueryPropertyTests
{
    private static readonly KeyKind[] Kinds =
    [
        KeyKind.OfTexts("text", one => [one.Text]), KeyKind.OfTexts("tags", one => one.Tags),
        KeyKind.Of("flag", one => one.Flag), KeyKind.Of("tiny", one => one.Tiny), KeyKind.Of("signed", one => one.Signed),
        KeyKind.Of("unsigned", one => one.Unsigned), KeyKind.Of("enum", one => one.Weekday),
        KeyKind.Of("float", one => one.Single), KeyKind.Of("double", one => one.Double), KeyKind.Of("decimal", one => one.Price),
        KeyKind.Of("guid", one => one.Id), KeyKind.Of("time", one => one.Time), KeyKind.Of("moment", one => one.Moment),
        KeyKind.Of("day", one => one.Day), KeyKind.Of("clock", one => one.Clock), KeyKind.Of("span", one => one.Span),
        KeyKind.Of("descending", one => new Descending<string?>(one.Text)),
        KeyKind.Of("triple", one => (one.Flag, one.Text, one.Discount)),
        KeyKind.OfPairs("nulls", (one, _) => (one.Text, one.Rank)),
        KeyKind.OfPairs("optional", (one, _) => (one.Rank, one.Text)),
        KeyKind.OfPairs("inverted", (one, _) => (new Descending<sbyte>(one.Tiny), new Descending<decimal?>(one.Discount))),
        KeyKind.OfPairs("tenant", (one, grain) => ($"{grain.Key}".Split('/')[0], one.Day)),
    ];

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    internal static GrainId DrawGrain(Random random) =>
        GrainId.Create(SpecimenGrain.Type, $"{"abc"[..random.Next(1, 4)]}/{random.Next(12)}");

    [Fact]
    [Trait("Takes", "long")]
    public Task Each_query_agrees_with_LINQ_on_a_group_on_shards_and_in_memory() => CheckAsync(first: 1, seeds: 20);

    /// <summary>It runs in parts, because the runner takes ten minutes without a result for a hang.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(61)]
    [InlineData(121)]
    [InlineData(181)]
    [InlineData(241)]
    [Trait("Takes", "longest")]
    public Task That_holds_for_300_seeds(int first) => CheckAsync(first, seeds: 60);

    private static async Task CheckAsync(int first, int seeds)
    {
        await using var cluster = Build();
        await cluster.DeployAsync();
        var (memory, states) = (new InMemoryReplicationGroup(), new Dictionary<GrainId, Specimen>());
        var (silo, client) = (IndexesOf(cluster.GetSiloServiceProvider()), IndexesOf(cluster.Client.ServiceProvider));
        foreach (var kind in Kinds)
        {
            await kind.WaitUntilReadyAsync(silo, SpecimenGrain.Stored);
            await kind.WaitUntilReadyAsync(silo, SpecimenGrain.Replicated);
        }

        for (var seed = first; seed < first + seeds; seed++)
        {
            var random = new Random(seed);
            await Task.WhenAll(Enumerable.Range(0, 6).Select(_ => DrawGrain(random)).Distinct().ToList()
                .Select(grain => WriteAsync(grain, random.Next(4) == 0 ? null : Specimen.Draw(random))));
            var (process, name) = seed % 2 == 0 ? (silo, "silo") : (client, "client");
            foreach (var kind in Kinds)
            {
                await kind.CheckAsync(process, SpecimenGrain.Stored, states, random, $"Seed {seed}, shards, {name}");
                await kind.CheckAsync(process, SpecimenGrain.Replicated, states, random, $"Seed {seed}, group, {name}");
                await kind.CheckAsync(memory.Indexes, SpecimenGrain.Replicated, states, random, $"Seed {seed}, memory");
            }
        }

        Assert.NotEmpty(states);

        Task WriteAsync(GrainId grain, Specimen? value)
        {
            if (value is null)
                states.Remove(grain);
            else
                states[grain] = value;
            var inMemory = memory.GetState(new StateReference<SpecimenBox>(grain, SpecimenGrain.Replicated));
            return Task.WhenAll(
                inMemory.OverwriteAsync(new() { Value = value }, Stop).AsTask(),
                cluster.Client.GetGrain<ISpecimenGrain>(grain).Set(value));
        }
    }

    private static IStateIndexes IndexesOf(IServiceProvider services) => services.GetRequiredService<IStateIndexes>();

    private static InProcessTestCluster Build()
    {
        var builder = new InProcessTestClusterBuilder(1)
            .AddRaftReplication(options => options.Shards["parts"] = new() { Count = 3, Replicas = 1 });
        builder.Options.ConfigureFileLogging = false;
        builder.ConfigureSilo((_, silo) =>
        {
            silo.AddRaftGrainStorageAsDefault(options => options.Group = "parts");
            foreach (var kind in Kinds)
                silo.AddStateIndex(kind.IndexOf(SpecimenGrain.Stored)).AddStateIndex(kind.IndexOf(SpecimenGrain.Replicated));
        });

        // The manual has these lines for a client that reads the states of grain storage.
        return builder.ConfigureClient(client => client.AddRaftReplication().Services
            .AddOptions<RaftGrainStorageOptions>("Default").Configure<OrleansJsonSerializer>(
                (options, json) => options.GrainStorageSerializer = new JsonGrainStorageSerializer(json))).Build();
    }
}
