using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.ProviderSupport;

/// <summary>The options of a provider that serializes the application's values.</summary>
internal interface ISerializerChoice : IStorageProviderSerializerOptions
{
    bool UseBinarySerializer { get; }
}

/// <summary>Applies <see cref="ISerializerChoice.UseBinarySerializer"/>. It must run before Orleans sets the default.</summary>
/// <param name="services">Has the serializer. Creating that needs the grain manifest, so it is only done on demand.</param>
internal sealed class SerializerChoice<TOptions>(IServiceProvider services) : IPostConfigureOptions<TOptions>
    where TOptions : class, ISerializerChoice
{
    public void PostConfigure(string? name, TOptions options)
    {
        if (options.UseBinarySerializer)
            options.GrainStorageSerializer ??= new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>());
    }
}

/// <summary>Refuses options that choose two serializers. Either could be the one that has written the data.</summary>
/// <param name="provider">The provider, as the first words of an error message.</param>
internal sealed class SerializerChoiceValidator(string provider, ISerializerChoice options) : IConfigurationValidator
{
    public void ValidateConfiguration()
    {
        if (options is { UseBinarySerializer: true, GrainStorageSerializer: not OrleansGrainStorageSerializer })
        {
            throw new OrleansConfigurationException(
                $"{provider} has UseBinarySerializer, but its GrainStorageSerializer or SerializerKey selects "
                + $"{options.GrainStorageSerializer?.GetType()}. Remove one of them. If the provider has data, keep the "
                + "serializer that has written it.");
        }
    }
}
