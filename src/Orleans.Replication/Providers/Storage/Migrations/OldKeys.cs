using System.Globalization;
using System.Text;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Names a state of a grain.</summary>
internal readonly record struct StateId(GrainId Grain, string Name)
{
    public override string ToString() => $"state '{Name}' of grain {Grain}";
}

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

        var readers = mappings.Select(mapping => Fit(format, key, mapping)).OfType<RowReader>();
        return readers.DistinctBy(reader => reader.State).Take(2).ToList() is [{ IsExact: true } only] ? only.State : null;
    }

    /// <summary>The inverse of <see cref="Of"/>, for the states of one class and name; null if none of them has the key.</summary>
    public static RowReader? Fit(string format, byte[] key, StateMapping mapping)
    {
        if (mapping.OnlyKey is not { Length: > 0 } only)
            return format == AdoNet ? FitTable(key, mapping) : FitRedis(format, key, mapping);
        var state = new StateId(GrainId.Create(mapping.Type, only), mapping.StateName);
        return Of(format, state).AsSpan().SequenceEqual(key) ? new(mapping, state, IsExact: true) : null;
    }

    /// <summary>Returns the state name or the grain type of a key. Only mappings of the same group can fit it.</summary>
    public static string GroupOf(string format, byte[] key) => format == AdoNet
        ? ReadRow(key).StateName.Split('|')[0]
        : Encoding.UTF8.GetString(key.AsSpan(0, key.AsSpan().IndexOfAny("/["u8) is >= 0 and var end ? end : key.Length));

    public static string GroupOf(string format, StateMapping mapping) =>
        GroupOf(format, format == AdoNet ? PrefixOf(mapping.StateName) : Encoding.UTF8.GetBytes(mapping.Type));

    /// <summary>Returns how the keys of the rows of some grains start. No text is the start of another one.</summary>
    /// <param name="keyPrefix">The start of the grain keys.</param>
    /// <param name="stateNames">The states of the grain type.</param>
    public static IEnumerable<string> StartsOf(
        string format, GrainType type, string keyPrefix, IReadOnlyList<string> stateNames)
    {
        if (format != AdoNet)
            return [IsOpen($"{type}") ? $"{type}[" : $"{type}/{keyPrefix}"];

        // A key that reads as a number has another spelling in its row.
        var start = keyPrefix.Split('+')[0].All(char.IsAsciiHexDigit) ? "" : keyPrefix;
        return stateNames.Any(IsOpen)
            ? [""] : stateNames.Select(name => Encoding.UTF8.GetString(OfRow(name, start))).Distinct();
    }

    /// <summary>Returns the other format of Redis.</summary>
    public static string Opposite(string format) => format == Redis ? RedisByGrain : Redis;

    /// <summary>
    /// Returns where the row of a state is if the move has the wrong format of Redis, or if release 0.2.0 has copied it
    /// with the hasher of Orleans 3. Null if there is no such key.
    /// </summary>
    public static byte[]? Mistaken(string format, StateId state) =>
        format == AdoNet ? TwinOf(Of(format, state)) : Of(Opposite(format), state);

    /// <summary>With the hasher of Orleans 3, the keys "tea" and "0+tea" have one row. Returns the other key, or null.</summary>
    public static byte[]? TwinOf(byte[] key)
    {
        var (name, grainKey) = ReadRow(key);
        var text = grainKey.StartsWith("0+", StringComparison.Ordinal) ? grainKey[2..] : grainKey;
        return text.Length > 0 && KindOf(text) == KeyKinds.Text ? OfRow(name, text == grainKey ? $"0+{text}" : text) : null;
    }

    /// <summary>Returns the likely states of a reader. A database does not keep the case of a key that reads as a number.</summary>
    public static IEnumerable<StateId> SpellingsOf(RowReader reader)
    {
        yield return reader.State;
        if (!reader.IsExact && reader.State.Grain.Key.ToString() is var key && KindOf(key) == KeyKinds.Integer)
            yield return reader.State with { Grain = GrainId.Create(reader.State.Grain.Type, $"{reader.State.Grain.GetIntegerKey():x}") };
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

    /// <summary>True for the name of a generic class or grain type without its arguments.</summary>
    private static bool IsOpen(string name) => name.Contains('`', StringComparison.Ordinal) && !name.EndsWith(']');

    private static KeyKinds KindOf(string grainKey)
    {
        var grain = new GrainId(default, new IdSpan(Encoding.UTF8.GetBytes(grainKey)));
        var kind = grain.TryGetGuidKey(out _, out var extension) ? KeyKinds.Guid
            : grain.TryGetIntegerKey(out _, out extension) ? KeyKinds.Integer
            : KeyKinds.Text;
        return extension is null || kind == KeyKinds.Text ? kind : kind | KeyKinds.Extension;
    }

    private static RowReader? FitRedis(string format, byte[] key, StateMapping mapping)
    {
        var start = Encoding.UTF8.GetBytes(mapping.Type + (IsOpen(mapping.Type) ? '[' : '/'));
        var name = Encoding.UTF8.GetBytes($"/{mapping.StateName}");
        var typeEnd = IsOpen(mapping.Type) ? key.AsSpan().IndexOf("]/"u8) + 1 : start.Length - 1;
        var keyEnd = format == RedisByGrain ? key.Length
            : key.AsSpan().EndsWith(name) ? key.Length - name.Length
            : IsOpen(mapping.StateName) ? key.AsSpan().LastIndexOf([.. name, (byte)'[']) : -1;
        if (!key.AsSpan().StartsWith(start) || typeEnd == 0 || keyEnd <= typeEnd)
            return null;
        var grain = new GrainId(new GrainType(key[..typeEnd]), new IdSpan(key[(typeEnd + 1)..keyEnd]));
        return format == Redis
            ? new(mapping, new(grain, Encoding.UTF8.GetString(key.AsSpan(keyEnd + 1))), IsExact: true)
            : new(mapping, new(grain, mapping.StateName), !IsOpen(mapping.StateName));
    }

    /// <remarks>A row has no generic arguments, and a number may have been any of many string keys.</remarks>
    private static RowReader? FitTable(byte[] key, StateMapping mapping)
    {
        var (name, grainKey) = ReadRow(key);
        var (kind, takesAny) = (KindOf(grainKey), mapping.Keys.HasFlag(KeyKinds.Text));
        var hasName = key.AsSpan().StartsWith(PrefixOf(mapping.StateName))
            || (IsOpen(mapping.StateName) && name.StartsWith($"{mapping.StateName}|", StringComparison.Ordinal));
        if (!hasName || !(takesAny || mapping.Keys.HasFlag(kind)))
            return null;
        var grain = new GrainId(GrainType.Create(mapping.Type), new IdSpan(Encoding.UTF8.GetBytes(grainKey)));
        return new(mapping, new(grain, mapping.StateName), !IsOpen(mapping.Type) && (kind == KeyKinds.Text || !takesAny));
    }
}
