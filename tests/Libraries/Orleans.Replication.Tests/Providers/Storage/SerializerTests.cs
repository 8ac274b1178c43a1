using System.Security.Cryptography;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Hosting;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tests.Groups;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>States of each of Orleans' serializers, small and of 16 MB, written on one member of three and read on another.</summary>
public sealed class SerializerTests
{
    private const string Name = "parcel";
    private const int LargeBytes = 16_000_000;

    private static readonly GrainId Grain = GrainId.Create("parcel", "Ада/1");

    private static readonly Dictionary<string, Func<IGrainStorageSerializer>> Serializers = new()
    {
        ["Orleans"] = () => new OrleansGrainStorageSerializer(SiloServices.Serializer),
        ["System.Text.Json"] = () => new SystemTextJsonGrainStorageSerializer(Options.Create(new SystemTextJsonGrainStorageSerializerOptions())),
        ["Newtonsoft"] = () => ActivatorUtilities.CreateInstance<JsonGrainStorageSerializer>(SiloServices.Provider),
    };

    public static TheoryData<string> Names => new(Serializers.Keys);

    [Theory, MemberData(nameof(Names))]
    [Trait("Takes", "medium")]
    public async Task A_written_state_is_read_back(string serializer)
    {
        await using var group = await TestGroup.StartAsync(3);
        await WriteAndReadAsync(group, serializer, "Посылка", 10);
    }

    [Theory, MemberData(nameof(Names))]
    [Trait("Takes", "long")]
    public async Task A_state_of_16_MB_is_replicated_when_MaxCommandBytes_allows_it(string serializer)
    {
        await using var group = await TestGroup.StartAsync(3, new() { MaxCommandBytes = 32 << 20, ProposalTimeout = TimeSpan.FromSeconds(60), ReadTimeout = TimeSpan.FromSeconds(30) });
        await WriteAndReadAsync(group, serializer, "large", LargeBytes);
    }

    [Theory, MemberData(nameof(Names))]
    [Trait("Takes", "medium")]
    public async Task A_state_of_16_MB_is_refused_by_default_with_the_option_to_change(string serializer)
    {
        await using var group = await TestGroup.StartAsync(1);
        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => WriteAndReadAsync(group, serializer, "large", LargeBytes));
        Assert.False(error.OutcomeUnknown);
        Assert.Contains("MaxCommandBytes", error.Message, StringComparison.Ordinal);
    }

    /// <summary>What was written in one way is read in the other: also by a silo of an earlier release, which knows one of them only.</summary>
    [Theory, MemberData(nameof(Names))]
    public async Task Serializing_to_a_stream_gives_the_same_bytes_as_without_one(string serializer)
    {
        var parcel = new Parcel { Label = "Посылка", Content = RandomNumberGenerator.GetBytes(100_000) };
        var plain = Serializers[serializer]();
        var whole = GrainRecord.Encode(plain.Serialize(parcel).ToMemory().Span);
        var streamed = await GrainRecord.EncodeAsync(new(plain, usesStreams: true), parcel, default, Cancelled);
        Assert.True(whole.Span.SequenceEqual(streamed.Span));
        var read = await new ProviderValues(plain, usesStreams: true).ReadAsync<Parcel>(GrainRecord.Decode(whole).State, default, Cancelled);
        Assert.True(parcel.Content.AsSpan().SequenceEqual(read!.Content));
    }

    /// <summary>A text of the state, and its bytes, and the record were three of it at once.</summary>
    [Fact]
    public async Task Serializing_a_large_state_does_not_create_a_string_of_it()
    {
        var newtonsoft = new ProviderValues(Serializers["Newtonsoft"](), usesStreams: true);
        var parcel = new Parcel { Label = "large", Content = RandomNumberGenerator.GetBytes(LargeBytes) };
        await GrainRecord.EncodeAsync(newtonsoft, parcel, default, Cancelled);
        var before = GC.GetAllocatedBytesForCurrentThread();
        var record = GrainRecord.EncodeAsync(newtonsoft, parcel, default, Cancelled);
        Assert.True(record.IsCompletedSuccessfully);
        var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        Assert.InRange(allocated, LargeBytes, 4 * LargeBytes);
    }

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private static async Task WriteAndReadAsync(TestGroup group, string serializer, string label, int bytes)
    {
        var written = new GrainState<Parcel>(new() { Label = label, Content = RandomNumberGenerator.GetBytes(bytes) });
        await using var writer = Services(group.Members[0], serializer);
        await using var reader = Services(group.Members[^1], serializer);
        await writer.GetRequiredKeyedService<IGrainStorage>(Name).WriteStateAsync(Name, Grain, written);
        var read = new GrainState<Parcel>();
        await reader.GetRequiredKeyedService<IGrainStorage>(Name).ReadStateAsync(Name, Grain, read);
        Assert.Equal((written.ETag, label), (read.ETag, read.State!.Label));
        Assert.True(written.State!.Content.AsSpan().SequenceEqual(read.State.Content));
    }

    private static ServiceProvider Services(GroupMember member, string serializer)
    {
        var services = new ServiceCollection();
        services.AddLogging();
        services.AddSerializer();
        services.AddKeyedTransient<IGroupClient>(KeyedService.AnyKey, (_, _) => member.Client);
        services.AsSilo().AddRaftGrainStorage(Name, options => options.GrainStorageSerializer = Serializers[serializer]());
        return services.BuildServiceProvider();
    }
}
