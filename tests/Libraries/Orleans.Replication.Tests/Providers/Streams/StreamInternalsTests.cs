using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Tests.Architecture;
using Orleans.Replication.Tests.Silos;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>Each internal part of Orleans' streams is missing in turn. A silo then refuses, or warns and works.</summary>
[Trait("Takes", "long")]
public sealed class StreamInternalsTests
{
    private const string Provider = "events";

    private static readonly Part[] Optional = [StreamParts.ReportError, StreamParts.Leave];

    private interface IChanged
    {
        Task Reordered(string text, int number, bool added = true, CancellationToken cancellationToken = default);

        Task WithRequired(int number, string text, bool added);

        Task WithOtherType(long number, string text);

        Task Overloaded(int number, string text);

        Task Overloaded(int number, string text, bool added);

        ValueTask WithOtherResult(int number, string text);
    }

    public static TheoryData<string> Required =>
        [.. InternalPartsTests.PartsOf(typeof(StreamParts)).Except(Optional).Concat(LocalActivations.Parts).Select(part => part.Name)];

    public static TheoryData<string> WithFallback =>
        [.. Optional.Concat(InternalPartsTests.PartsOf(typeof(RegistryStates), typeof(PullingAgents)))
            .Select(part => part.Name)];

    public static TheoryData<string> OfReplicated => [.. StreamParts.ForReplicatedSubscribers.Select(part => part.Name)];

    public static TheoryData<string> OfFilters =>
        [.. InternalPartsTests.PartsOf(typeof(CallFilterLists)).Select(part => part.Name)];

    [Theory]
    [MemberData(nameof(Required))]
    public async Task A_silo_with_our_streams_refuses_to_start_without_a_part(string part)
    {
        await using var silo = new Without(part, silo => silo.AddRaftStreams(Provider));
        AssertRefused(part, await Assert.ThrowsAnyAsync<Exception>(async () => await silo.InitializeAsync()));
    }

    [Theory]
    [MemberData(nameof(WithFallback))]
    public async Task Events_arrive_without_an_optional_part(string part)
    {
        await using var silo = new Without(part, silo => silo.AddRaftStreams(Provider));
        await silo.InitializeAsync();
        await silo.DeliverAsync<ExplicitScriptedGrain>();
        Assert.Contains(part, Assert.Single(silo.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_provider_with_only_implicit_subscriptions_needs_no_part_of_the_others()
    {
        await using var silo = new Without(
            StreamParts.ListWhole.Name,
            silo => silo.AddRaftStreams(
                Provider, configureStream: streams => streams.ConfigureStreamPubSub(StreamPubSubType.ImplicitOnly)));
        await silo.InitializeAsync();
        Assert.Empty(silo.Warnings);
    }

    [Theory]
    [MemberData(nameof(OfReplicated))]
    public async Task With_another_provider_only_replicated_grains_are_refused(string part)
    {
        await using var silo = new Without(part, silo => silo.AddMemoryStreams(Provider));
        if (part == StreamParts.Registry.Name)
        {
            // Without it, no filter could tell which grain subscribes.
            AssertRefused(part, await Assert.ThrowsAnyAsync<Exception>(async () => await silo.InitializeAsync()));
            return;
        }

        await silo.InitializeAsync();
        await silo.DeliverAsync<ExplicitScriptedGrain>();
        AssertRefused(part, await Assert.ThrowsAnyAsync<Exception>(silo.DeliverAsync<ReplicatedScriptedGrain>));
    }

    [Theory]
    [MemberData(nameof(OfFilters))]
    [InlineData("IPubSubRendezvousGrain")]
    [InlineData("IStreamConsumerExtension.DeliverBatch")]
    public async Task A_silo_without_streams_serves_calls(string part)
    {
        await using var silo = new Without(part, _ => { });
        await silo.InitializeAsync();
        Assert.NotEmpty(await silo.Grains(0).GetGrain<Runtime.IManagementGrain>(0).GetHosts());
        var isOfFilters = InternalPartsTests.PartsOf(typeof(CallFilterLists)).Exists(one => one.Name == part);
        Assert.Equal(isOfFilters ? 1 : 0, silo.Warnings.Count(warning => warning.Contains(part, StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData(nameof(IChanged.Reordered), true)]
    [InlineData(nameof(IChanged.WithRequired), false)]
    [InlineData(nameof(IChanged.WithOtherType), false)]
    [InlineData(nameof(IChanged.Overloaded), false)]
    [InlineData(nameof(IChanged.WithOtherResult), false)]
    [InlineData("Renamed", false)]
    public void A_changed_method_is_used_only_if_its_arguments_are_certain(string name, bool isFound)
    {
        var method = InternalMethod.Find(typeof(IChanged), name, typeof(Task), typeof(int), typeof(string));
        Assert.Equal(isFound ? 1 : null, method?.IndexOf(typeof(int)));
    }

    [Fact]
    public void The_names_that_other_silos_use_stay() => Assert.All(
        [typeof(IStreamSilo), typeof(StreamSilo), typeof(IStreamPublisherGrain), typeof(AgentRestart)],
        type => Assert.Equal("Orleans.Replication.Providers.Streams", type.Namespace));

    private static void AssertRefused(string part, Exception error)
    {
        var refusal = Assert.IsType<NotSupportedException>(error.GetBaseException());
        Assert.Contains($"changed: {part}. ", refusal.Message, StringComparison.Ordinal);
        Assert.Contains($"tested with Orleans {InternalParts.TestedOrleans}", refusal.Message, StringComparison.Ordinal);
    }

    private sealed class Without(MissingPart missing, Action<ISiloBuilder> more) : TestSilos(1, silo => more(silo
        .AddRaftGrainStorage("PubSubStore")
        .ConfigureServices(missing.AddTo)))
    {
        public Without(string part, Action<ISiloBuilder> more)
            : this(new MissingPart(part), more)
        {
        }

        public IEnumerable<string> Warnings => missing.Warnings;

        public async Task DeliverAsync<TGrain>()
        {
            var script = new SubscriberScript(Provider);
            await Grains(0).GetGrain<IScriptedGrain>(script.Key, typeof(TGrain).FullName).SubscribeAsync();
            await Services(0).GetRequiredKeyedService<IStreamProvider>(Provider).GetStream<int>(
                script.Space, script.Key).OnNextAsync(1);
            await script.ExpectAsync(1);
        }
    }
}
