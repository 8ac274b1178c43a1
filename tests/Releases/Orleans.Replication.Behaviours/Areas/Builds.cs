using Orleans.Configuration;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>
/// Lets one process play several builds of an application. Each build has one grain class with the type "keeper". These
/// classes are private, so Orleans does not give them to the silos of other behaviours.
/// </summary>
internal static class Builds
{
    public const string GrainType = "keeper";

    public static ISiloBuilder UseBuild(this ISiloBuilder silo, Type grainClass) => silo.UseBuild(_ => grainClass);

    /// <param name="silo">The silo.</param>
    /// <param name="grainClassOf">Returns the grain class for the name of a silo.</param>
    public static ISiloBuilder UseBuild(this ISiloBuilder silo, Func<string, Type> grainClassOf)
    {
        silo.Services.AddOptions<GrainTypeOptions>().PostConfigure<Microsoft.Extensions.Options.IOptions<SiloOptions>>((options, own) =>
        {
            options.Classes.RemoveWhere(type => type.Assembly == typeof(Builds).Assembly);
            options.Classes.Add(grainClassOf(own.Value.SiloName));
        });
        return silo;
    }

    /// <summary>Stores the first state of a keeper, as its grain would.</summary>
    public static Task StoreAsync<T>(IServiceProvider silo, string key, T value) =>
        silo.GetRequiredService<IGrainStorage>().WriteStateAsync("state", GrainId.Create(GrainType, key), new GrainState<T>(value));

    internal abstract class Keeper<T>(IPersistentState<T> state) : Grain
    {
        public T State => state.State;
    }
}
