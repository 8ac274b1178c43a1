using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.ProviderSupport;

/// <summary>
/// Checks, before the silo starts, that the silo has the group of a provider. A silo without a replica does not know the groups of the other silos. There, the first access fails instead.
/// </summary>
/// <param name="provider">The provider, as the first words of an error message.</param>
/// <param name="group">The group in the provider's options.</param>
/// <param name="services">The silo's services.</param>
/// <param name="needsReplica">For a provider that needs a replica on its own silo: what to do on a silo without one. Null for other providers.</param>
/// <param name="canShard">Whether the provider can use a shard set as its group.</param>
internal sealed class ProviderGroupValidator(string provider, string group, IServiceProvider services, string? needsReplica = null, bool canShard = false) : IConfigurationValidator
{
    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        if (string.IsNullOrWhiteSpace(group))
            throw new OrleansConfigurationException(
                $"{provider} has no Group. Set it to a group of AddRaftReplication(), for example \"{ReplicationGroups.Default}\".");
        var options = services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;
        if (services.GetService<AccessClient>() is not null)
        {
            var reason = needsReplica ?? (options.Shards.ContainsKey(group) && !canShard ? $"Use a group in place of the shard set '{group}'." : null);
            if (reason is not null)
                throw new OrleansConfigurationException($"{provider} needs a replica on its own silo, and this silo uses its groups remotely (UseRemoteRaftReplication). {reason}");
            return;
        }

        if (services.GetService<IReplicationHost>() is null)
            throw new OrleansConfigurationException($"{provider} stores its records in a Raft group, but this silo has none. Add AddRaftReplication() to the silo.");

        if (options.Shards.ContainsKey(group) && !canShard)
            throw new OrleansConfigurationException(
                $"{provider} names the shard set '{group}'. Clustering and streams of state changes cannot use a shard "
                + "set. Use a group.");
        string[] groups = [ReplicationGroups.Default, .. options.Groups, .. canShard ? options.Shards.Keys : []];
        if (!groups.Contains(group, StringComparer.Ordinal))
        {
            throw new OrleansConfigurationException(
                $"{provider} names group '{group}', which this silo does not have. Add it to {nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Groups)} "
                + $"on every silo, or name one of: {string.Join(", ", groups)}.");
        }
    }
}

/// <summary>Registers the options of named providers.</summary>
internal static class ProviderOptions
{
    /// <summary>Adds the options of a provider. The options are logged when the silo starts, and their group is validated.</summary>
    /// <param name="services">The silo's services.</param>
    /// <param name="kind">The kind of provider, as the first words of an error message.</param>
    /// <param name="name">The provider's name.</param>
    /// <param name="configure">Sets the options; null for the defaults.</param>
    /// <param name="group">Returns the group in the options.</param>
    /// <param name="needsReplica">See <see cref="ProviderGroupValidator"/>.</param>
    /// <param name="canShard">See <see cref="ProviderGroupValidator"/>.</param>
    public static void AddProviderOptions<TOptions>(
        this IServiceCollection services, string kind, string name, Action<TOptions>? configure, Func<TOptions, string> group, string? needsReplica = null, bool canShard = false)
        where TOptions : class, new()
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        services.AddOptions<TOptions>(name).Configure(configure ?? (_ => { }));
        services.ConfigureNamedOptionForLogging<TOptions>(name);
        services.AddTransient<IConfigurationValidator>(provider => new ProviderGroupValidator(
            $"{kind} '{name}'", group(provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name)), provider, needsReplica, canShard));
    }

    /// <summary>
    /// Like <see cref="AddProviderOptions"/>, for options with a serializer. The default serializer is the one registered with the provider's name, or else the silo's. These providers store the data of
    /// each grain separately, so they can use a shard set.
    /// </summary>
    /// <param name="dataKind">The kind of provider in the catalog (<see cref="DataNames"/>).</param>
    public static void AddSerializingProviderOptions<TOptions>(
        this IServiceCollection services, string kind, string dataKind, string name, Action<TOptions>? configure,
        Func<TOptions, string> group)
        where TOptions : class, ISerializerChoice, new()
    {
        services.AddProviderOptions(kind, name, configure, group, canShard: true);
        services.AddRenamedTypes();
        services.AddWriteChecks();
        services.AddTransient<IConfigurationValidator>(provider =>
            new SerializerChoiceValidator($"{kind} '{name}'", provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name)));
        services.AddTransient<IPostConfigureOptions<TOptions>, SerializerChoice<TOptions>>();
        services.AddTransient<IPostConfigureOptions<TOptions>, DefaultStorageProviderSerializerOptionsConfigurator<TOptions>>();
        InternalParts.AddTo(services);
        services.TryAddSingleton<JsonAdvice>();
        services.AddOptions<TOptions>(name).PostConfigure<InternalParts, JsonAdvice>((options, parts, advice) =>
            options.GrainStorageSerializer = JsonContracts.AddTo(options.GrainStorageSerializer, parts, advice));
        services.TryAddKeyedSingleton(DataNames.Of(dataKind, name), (provider, _) =>
        {
            var serializer = provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name).GrainStorageSerializer;
            return new ProviderValues(
                serializer,
                StorageSerializers.FindBinary(provider.GetRequiredService<InternalParts>(), serializer),
                provider.GetRequiredService<WriteChecks>(),
                provider.GetRequiredService<RenamedTypes>(),
                usesStreams: dataKind == DataNames.Storage,
                StorageSerializers.FindJson(provider.GetRequiredService<InternalParts>(), serializer));
        });
    }

    /// <summary>Sets the options of a provider from its configuration section. <c>SerializerKey</c> selects a serializer that is registered with this key.</summary>
    public static void BindSerializingProviderOptions<TOptions>(this IServiceCollection services, string name, IConfigurationSection section)
        where TOptions : class, IStorageProviderSerializerOptions =>
        services.AddOptions<TOptions>(name).Configure<IServiceProvider>((options, provider) =>
        {
            section.BindKnown(options);
            if (section["SerializerKey"] is not { Length: > 0 } key)
                return;
            options.GrainStorageSerializer = provider.GetKeyedService<IGrainStorageSerializer>(key)
                ?? provider.GetKeyedService<IGrainStorageSerializer>(SettingText.Clean(key))
                ?? throw new ReplicationConfigurationException(
                    $"The configuration has {SettingText.Show(key)} for '{section.Path}:SerializerKey'. "
                    + $"Write the key with which an {nameof(IGrainStorageSerializer)} is registered.");
        });
}
