using Mono.Cecil;
using Orleans.Replication.Raft.Tests.Architecture;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Values;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>
/// Values go through <see cref="ProviderValues"/>. Another caller of the serializer would read without former names or
/// JSON's corrections, and so differ from the grain.
/// </summary>
public sealed class SerializerCallsTests
{
    private static readonly string[] Serializers =
    [
        nameof(IGrainStorageSerializer), nameof(IGrainStorageStreamingSerializer), nameof(GrainStorageSerializerExtensions),
        nameof(JsonGrainStorageSerializer), nameof(OrleansGrainStorageSerializer),
    ];

    private static IEnumerable<ModuleDefinition> Modules =>
        SiloPackage.Assemblies.Select(assembly => ModuleDefinition.ReadModule(new MemoryStream(File.ReadAllBytes(assembly.Location))));

    [Fact]
    public void Only_the_codec_calls_the_serializer_of_a_provider() =>
        PackageLayers.AssertOnly(CallersOf(Serializers), nameof(ValueCodec), nameof(JsonDefaults));

    [Fact]
    public void Only_the_values_of_a_provider_call_the_codec() => PackageLayers.AssertOnly(
        CallersOf(nameof(ValueCodec), nameof(JsonDefaults)), nameof(ProviderValues), nameof(ReadBack));

    [Fact]
    public void Only_the_decoder_reads_binary_values()
    {
        var reads = Modules.SelectMany(module => module.GetMemberReferences())
            .Where(called => called is { Name: "Deserialize", DeclaringType.Namespace: "Orleans.Serialization" });
        Assert.Empty(reads.Select(called => called.FullName));
    }

    /// <summary>The other types that call a method of these, also from lambdas and state machines.</summary>
    private static HashSet<string> CallersOf(params string[] types)
    {
        var callers =
            from method in Modules.SelectMany(module => module.GetTypes()).SelectMany(type => type.Methods)
            where method.HasBody
            from called in method.Body.Instructions.Select(instruction => instruction.Operand).OfType<MethodReference>()
            where called.Name != ".ctor" && types.Contains(called.DeclaringType.Name)
            select method.DeclaringType.FullName.Split('/')[0].Split('.')[^1];
        return [.. callers.Except(types)];
    }
}
