using System.Globalization;
using System.Text;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>Names a state of a grain.</summary>
internal readonly record struct StateId(GrainId Grain, string Name)
{
    public override string ToString() => $"state '{Name}' of grain {Grain}";
}

/// <summary>The operator's statement that a grain class has a state with this name.</summary>
internal sealed record StateMapping(GrainType Type, Type Class, string StateName);

/// <summary>
/// The keys of the rows of Orleans' providers. A state has one key, but a key can belong to several states. The keys are stored,
/// and grains need them after the old store is gone: do not change them.
/// </summary>
internal static class OldKeys
{
    /// <summary><c>TYPE/KEY/NAME</c>. Each part may contain slashes.</summary>
    public const string Redis = "redis";

    /// <summary><c>TYPE/KEY</c>, without the state name.</summary>
    public const string RedisByGrain = "redis-by-grain";

    /// <summary>
    /// <c>LENGTH:NAME/KEY</c>, without the grain type. The provider stores each key that reads as a Guid or as a hexadecimal
    /// number as that value. So the string keys "abc", "ABC" and "0abc" have the row of the number 2748.
    /// </summary>
    public const string AdoNet = "adonet";

    /// <summary>Returns the key of the row that the old provider reads for a state.</summary>
    public static byte[] Of(string format, StateId state) => format switch
    {
        Redis => [.. state.Grain.Type.AsSpan(), (byte)'/', .. state.Grain.Key.AsSpan(), (byte)'/', .. Encoding.UTF8.GetBytes(state.Name)],
        RedisByGrain => Encoding.UTF8.GetBytes(state.Grain.ToString()),
        AdoNet => OfRow(state.Name, state.Grain.TryGetGuidKey(out var guid, out var extension) ? GuidKey(guid, extension)
            : state.Grain.TryGetIntegerKey(out var number, out extension) ? IntegerKey(number, extension)
            : state.Grain.Key.ToString()),
        _ => throw new ReplicationConfigurationException($"The old store has keys of the format '{format}'. Update this silo."),
    };

    /// <summary>Returns the state of a row if only one is possible; otherwise null.</summary>
    public static StateId? Resolve(string format, byte[] key, IReadOnlyList<StateMapping> mappings)
    {
        if (format == Redis && key.AsSpan().Count((byte)'/') == 2 && key.AsSpan().IndexOf((byte)'/') is > 0 and var first)
        {
            var last = key.AsSpan().LastIndexOf((byte)'/');
            var grain = new GrainId(new GrainType(key[..first]), new IdSpan(key[(first + 1)..last]));
            return new StateId(grain, Encoding.UTF8.GetString(key.AsSpan(last + 1)));
        }

        var candidates = mappings.SelectMany(mapping => format == AdoNet ? OfTable(key, mapping) : OfRedis(format, key, mapping));
        return candidates.Distinct().Take(2).ToList() is [var only] ? only : null;
    }

    /// <summary>Creates a key of the format <see cref="AdoNet"/>.</summary>
    public static byte[] OfRow(string stateName, string grainKey) => [.. PrefixOf(stateName), .. Encoding.UTF8.GetBytes(grainKey)];

    /// <summary>Returns the name and the grain key in a key of the format <see cref="AdoNet"/>.</summary>
    public static (string StateName, string GrainKey) ReadRow(byte[] key)
    {
        var text = Encoding.UTF8.GetString(key);
        var start = text.IndexOf(':', StringComparison.Ordinal) + 1;
        var end = start + int.Parse(text.AsSpan(0, start - 1), CultureInfo.InvariantCulture);
        return (text[start..end], text[(end + 1)..]);
    }

    public static string GuidKey(Guid key, string? extension) => extension is null ? $"{key:N}" : $"{key:N}+{extension}";

    public static string IntegerKey(long key, string? extension) => extension is null ? $"{key:X}" : $"{key:X}+{extension}";

    /// <summary>
    /// A journaled grain has the name of its class as state name. For a generic class, the provider removes the versions of
    /// assemblies from it. This keeps only the names of the types, so it is the same before and after that.
    /// </summary>
    private static byte[] PrefixOf(string stateName)
    {
        var name = !stateName.Contains('`', StringComparison.Ordinal)
            ? stateName
            : string.Join('|', stateName.Split('[', ']').Where(part => part.Length > 1 && part[0] != ',').Select(part => part.Split(',')[0]));
        return Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{name.Length}:{name}/"));
    }

    private static IEnumerable<StateId?> OfRedis(string format, byte[] key, StateMapping mapping)
    {
        byte[] start = [.. mapping.Type.AsSpan(), (byte)'/'];
        var end = format == Redis ? Encoding.UTF8.GetBytes($"/{mapping.StateName}") : [];
        if (key.Length >= start.Length + end.Length && key.AsSpan().StartsWith(start) && key.AsSpan().EndsWith(end))
            yield return new StateId(new GrainId(mapping.Type, new IdSpan(key[start.Length..^end.Length])), mapping.StateName);
    }

    /// <returns>Null stands for the many string keys that one number may have been.</returns>
    private static IEnumerable<StateId?> OfTable(byte[] key, StateMapping mapping)
    {
        var prefix = PrefixOf(mapping.StateName);
        if (!key.AsSpan().StartsWith(prefix))
            yield break;
        var state = new StateId(new GrainId(mapping.Type, new IdSpan(key[prefix.Length..])), mapping.StateName);
        var (isGuid, isInteger) = (state.Grain.TryGetGuidKey(out _, out _), state.Grain.TryGetIntegerKey(out _, out _));
        if (Has<IGrainWithStringKey>())
            yield return isGuid || isInteger ? null : state;
        if (isGuid ? Has<IGrainWithGuidKey>() || Has<IGrainWithGuidCompoundKey>()
            : isInteger && (Has<IGrainWithIntegerKey>() || Has<IGrainWithIntegerCompoundKey>()))
            yield return state;

        bool Has<TKey>() => mapping.Class.IsAssignableTo(typeof(TKey));
    }
}
