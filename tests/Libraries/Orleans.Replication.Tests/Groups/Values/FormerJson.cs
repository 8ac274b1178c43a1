using Microsoft.Extensions.Logging.Abstractions;
using Newtonsoft.Json;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Json;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

internal static class FormerJson
{
    /// <summary>Returns the record that a serializer with our contracts stored before cluster version 9.</summary>
    public static BinaryData SerializeFormer<T>(this IGrainStorageSerializer serializer, T value)
    {
        var settings = StorageSerializers.FindJson(new(NullLoggerFactory.Instance), serializer)!;
        var former = new JsonSerializerSettings(settings) { ContractResolver = ((JsonContracts)settings.ContractResolver!).Writers[^1] };
        return new(JsonConvert.SerializeObject(value, typeof(T), former));
    }
}
