using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;
using Orleans.Storage;

namespace Orleans.Replication.JsonClasses.Runs;

/// <summary>Plain is Orleans' own serializer, as in release 0.4.0. Frozen is that of release 0.5.0.</summary>
internal enum Build { Plain, Frozen, Current }

/// <summary>Takes serializers from a silo that never starts, so they have Orleans' real settings.</summary>
internal static class Serializers
{
    public static IGrainStorageSerializer Create(Build build, Assembly classes, Settings settings)
    {
        var services = CreateServices(build, classes, settings);
        return build switch
        {
            Build.Plain => services.GetRequiredService<IGrainStorageSerializer>(),
            Build.Frozen => CreateFrozen(services),
            _ => CurrentSerializer.From(services),
        };
    }

    public static IServiceProvider CreateServices(Build build, Assembly classes, Settings settings)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(silo =>
        {
            silo.UseLocalhostClustering();
            if (build == Build.Current)
                CurrentSerializer.AddTo(silo);
        });

        builder.Services.Configure<OrleansJsonSerializerOptions>(json => Change(json.JsonSerializerSettings, classes, settings));

        // Orleans' source generator would register the types of an application.
        builder.Services.Configure<TypeManifestOptions>(manifest =>
            manifest.AllowedTypes.UnionWith(classes.GetExportedTypes().Select(type => type.FullName!)));
        return builder.Build().Services;
    }

    private static void Change(JsonSerializerSettings json, Assembly classes, Settings settings)
    {
        if (settings == Settings.WithoutIds)
            json.PreserveReferencesHandling = PreserveReferencesHandling.None;
        if (settings == Settings.WithoutTypeNames)
            json.TypeNameHandling = TypeNameHandling.None;
        foreach (var name in Converters.InSettings)
            json.Converters.Add((JsonConverter)classes.CreateInstance(name)!);
    }

    private static JsonGrainStorageSerializer CreateFrozen(IServiceProvider services)
    {
        var given = services.GetRequiredService<IOptions<OrleansJsonSerializerOptions>>().Value.JsonSerializerSettings;
        var settings = new JsonSerializerSettings(given) { ContractResolver = Frozen.JsonContracts.Create(given, new()) };
        return new(new(Options.Create(new OrleansJsonSerializerOptions { JsonSerializerSettings = settings })));
    }
}
