using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Providers;
using Orleans.Replication.Cluster.Catalog;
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

/// <summary>The steps that the registrations of the providers share. The order of registration is the order of the start.</summary>
internal static class ProviderRegistration
{
    public static ISiloBuilder AddServices(this ISiloBuilder builder, Action<IServiceCollection> add)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.ConfigureServices(add);
    }

    /// <summary>Lets the application configure the options of a provider, also from services or a configuration section.</summary>
    public static IServiceCollection BuildOptions<TOptions>(this IServiceCollection services, string name, Action<OptionsBuilder<TOptions>>? build)
        where TOptions : class
    {
        build?.Invoke(services.AddOptions<TOptions>(name));
        return services;
    }

    /// <summary>Adds the factory by which Orleans finds a provider, and a probe that notices if another factory hides it.</summary>
    /// <param name="dataKind">The kind of provider in the catalog (<see cref="DataNames"/>).</param>
    public static IServiceCollection AddProviderFactory<TService, TOwn>(
        this IServiceCollection services, string dataKind, string name, Func<IServiceProvider, string, TOwn> create)
        where TService : class
        where TOwn : TService
    {
        var catalogName = DataNames.Of(dataKind, name);
        services.AddKeyedSingleton<TService>(name, (provider, _) =>
        {
            ProviderProbe.Of(provider, catalogName).NoteUse();
            return create(provider, name);
        });
        ProviderProbe.Add<TService>(services, catalogName, factory => factory is TOwn);
        if (name == ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME)
            services.TryAddSingleton(provider => provider.GetRequiredKeyedService<TService>(name));
        return services;
    }

    /// <summary>Adds the options of a provider. The options are logged when the silo starts, and their group or shard set is validated.</summary>
    /// <param name="services">The silo's services.</param>
    /// <param name="kind">The kind of provider, as the first words of an error message.</param>
    /// <param name="name">The provider's name.</param>
    /// <param name="configure">Sets the options; null for the defaults.</param>
    /// <param name="group">Returns the group in the options.</param>
    public static void AddProviderOptions<TOptions>(
        this IServiceCollection services, string kind, string name, Action<TOptions>? configure, Func<TOptions, string> group)
        where TOptions : class, new()
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrEmpty(name);
        services.AddOptions<TOptions>(name).Configure(configure ?? (_ => { }));
        services.ConfigureNamedOptionForLogging<TOptions>(name);
        services.AddTransient<IConfigurationValidator>(provider => new ProviderGroupValidator(
            $"{kind} '{name}'", group(provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name)), provider, canShard: true));
    }

    /// <summary>
    /// Like <see cref="AddProviderOptions"/>, for options with a serializer, and with the <see cref="ProviderClaim"/>. The default
    /// serializer is the one registered with the provider's name, or else the silo's.
    /// </summary>
    /// <param name="dataKind">The kind of provider in the catalog (<see cref="DataNames"/>).</param>
    public static void AddSerializingProviderOptions<TOptions>(
        this IServiceCollection services, string kind, string dataKind, string name, Action<TOptions>? configure,
        Func<TOptions, string> group)
        where TOptions : class, ISerializerChoice, new()
    {
        services.AddProviderOptions(kind, name, configure, group);
        services.AddRenamedTypes();
        services.AddWriteChecks();
        services.AddTransient<IConfigurationValidator>(provider =>
            new SerializerChoiceValidator($"{kind} '{name}'", provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name)));
        services.AddTransient<IPostConfigureOptions<TOptions>, SerializerChoice<TOptions>>();
        services.AddTransient<IPostConfigureOptions<TOptions>, DefaultStorageProviderSerializerOptionsConfigurator<TOptions>>();
        InternalParts.AddTo(services);
        services.TryAddSingleton<JsonAdvice>();
        services.AddOptions<TOptions>(name).PostConfigure<InternalParts, JsonAdvice, IServiceProvider>((options, parts, advice, all) =>
            options.GrainStorageSerializer = JsonContracts.AddTo(options.GrainStorageSerializer, parts, advice, KnownVersion.ForJson(all)));
        services.TryAddKeyedSingleton(DataNames.Of(dataKind, name), (provider, _) =>
        {
            var serializer = provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name).GrainStorageSerializer;
            return new ProviderValues(
                serializer,
                StorageSerializers.FindBinary(provider.GetRequiredService<InternalParts>(), serializer),
                provider.GetRequiredService<WriteChecks>(),
                provider.GetRequiredService<RenamedTypes>(),
                usesStreams: dataKind == DataNames.Storage,
                StorageSerializers.FindJson(provider.GetRequiredService<InternalParts>(), serializer))
            {
                TextJsonOptions = StorageSerializers.FindTextJson(provider.GetRequiredService<InternalParts>(), serializer),
            };
        });
        ProviderClaim.Add(services, dataKind, name, group);
    }

    /// <summary>
    /// Sets the options of a provider from its configuration section. <c>SerializerKey</c> selects a serializer that is registered with this key.
    /// </summary>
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
