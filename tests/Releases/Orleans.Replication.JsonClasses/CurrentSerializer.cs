using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization.Configuration;
using Orleans.Storage;

namespace Orleans.Replication.JsonClasses;

/// <summary>The serializer of this checkout. The other serializers of this program do not use the product.</summary>
internal static class CurrentSerializer
{
    public static void AddTo(ISiloBuilder silo) => silo.AddRaftGrainStorage("json");

    public static IGrainStorageSerializer From(IServiceProvider services) =>
        services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get("json").GrainStorageSerializer;

    /// <summary>A member that is listed as computed may be read from cluster version 9 on.</summary>
    public static MemberContract AsRead(TypeContract owner, MemberContract member) =>
        owner.IdMembers.Find(one => one.Name == member.Name) ?? member;

    /// <summary>Returns the contract of a state with this serializer.</summary>
    public static ContractSet Describe(IServiceProvider services, Type state)
    {
        var settings = ProviderValues.Of(services, "storage", "json").JsonSettings!;
        var classes = new KnownClasses(services.GetRequiredService<IOptions<TypeManifestOptions>>().Value, []);
        var set = new ContractSet();
        var reader = ContractReader.ForJson(StateContract.Json, settings, set, classes);
        var address = new StateAddress("grain", "state", "storage/json");
        set.States[address] = new(address, reader.Format, reader.Naming, reader.Read(state));
        return set;
    }
}
