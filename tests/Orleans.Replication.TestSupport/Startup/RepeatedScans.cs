using System.Collections.Concurrent;
using System.Reflection;
using HarmonyLib;
using Orleans.Serialization.Configuration;
using Orleans.Serialization.Internal;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.TestProcesses;

/// <summary>
/// For each silo, Orleans searches the loaded assemblies, and parses the names of all serializable types.
/// A test process starts hundreds of silos. So a scan with the same input gets a copy of the first result.
/// </summary>
internal static class RepeatedScans
{
    private static readonly EqualityComparer<object[]> SameItems =
        EqualityComparer<object[]>.Create((left, right) => left!.SequenceEqual(right!), items => items.Length);

    private static readonly ConcurrentDictionary<object[], Assembly[]> Assemblies = new(SameItems);
    private static readonly ConcurrentDictionary<object[], KeyValuePair<QualifiedType, bool>[]> Names = new(SameItems);

    public static void Remove()
    {
        var harmony = new Harmony("scans");
        var search = ((Delegate)ReferencedAssemblyProvider.GetRelevantAssemblies).Method;
        harmony.Patch(search, new HarmonyMethod(NeedsSearch), new HarmonyMethod(KeepAssemblies));
        var parse = AccessTools.Method(typeof(TypeConverter), "ConsumeMetadata");
        harmony.Patch(parse, new HarmonyMethod(NeedsParsing), new HarmonyMethod(KeepNames));
    }

    private static bool NeedsSearch(ref IEnumerable<Assembly> __result, out object[] __state)
    {
        __state = AppDomain.CurrentDomain.GetAssemblies();
        if (Assemblies.TryGetValue(__state, out var known))
            __result = known;
        return known is null;
    }

    private static void KeepAssemblies(IEnumerable<Assembly> __result, object[] __state) =>
        Assemblies.TryAdd(__state, [.. __result]);

    private static bool NeedsParsing(TypeConverter __instance, TypeManifestOptions metadata, out object[] __state)
    {
        string[] extensions = ["_converters", "_typeNameFilters", "_typeFilters"];
        __state =
        [
            .. metadata.Serializers, .. metadata.FieldCodecs, .. metadata.Activators, .. metadata.Copiers,
            .. metadata.Converters, .. metadata.InterfaceProxies, .. metadata.AllowedTypes, .. metadata.AllowedAssemblies,
            .. extensions.SelectMany(field => Read<object[]>(__instance, field)).Select(extension => extension.GetType()),
        ];
        if (!Names.TryGetValue(__state, out var known))
            return true;
        var names = NamesOf(__instance);
        foreach (var (name, isAllowed) in known)
            names[name] = isAllowed;
        return false;
    }

    private static void KeepNames(TypeConverter __instance, object[] __state) =>
        Names.GetOrAdd(__state, static (_, converter) => [.. NamesOf(converter)], __instance);

    private static ConcurrentDictionary<QualifiedType, bool> NamesOf(TypeConverter converter) =>
        Read<ConcurrentDictionary<QualifiedType, bool>>(converter, "_allowedTypes");

    private static T Read<T>(TypeConverter converter, string field) =>
        (T)AccessTools.Field(typeof(TypeConverter), field).GetValue(converter)!;
}
