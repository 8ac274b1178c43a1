using Orleans.Replication.Cluster.Messages;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>The forms of keys that the interfaces of a grain class have. Orleans compares keys byte by byte.</summary>
internal sealed class GrainKeys(Type? grainClass)
{
    private readonly bool _text = Has<IGrainWithStringKey>(grainClass);
    private readonly bool _integer = Has<IGrainWithIntegerKey>(grainClass);
    private readonly bool _integerAndText = Has<IGrainWithIntegerCompoundKey>(grainClass);
    private readonly bool _guid = Has<IGrainWithGuidKey>(grainClass);
    private readonly bool _guidAndText = Has<IGrainWithGuidCompoundKey>(grainClass);

    public static GrainId? Of(ExactGrain? grain) =>
        grain is null ? null : new(new GrainType(grain.Type.ToByteArray()), new IdSpan(grain.Key.ToByteArray()));

    /// <summary>Returns the number in an integer key that looks decimal, and is another one in hexadecimal; otherwise null.</summary>
    public long? FindAmbiguous(GrainId grain)
    {
        var key = grain.Key.AsSpan();
        key = key.IndexOf((byte)'+') is >= 0 and var plus ? key[..plus] : key;
        return (_integer || _integerAndText) && key.Length > 1 && !key.ContainsAnyExceptInRange((byte)'0', (byte)'9')
            && grain.TryGetIntegerKey(out var number, out _) ? number : null;
    }

    /// <returns>Null if <c>GetGrain</c> can lead to this id, or if the form is unknown.</returns>
    public string? FindProblem(GrainId grain, bool hasTypedKey)
    {
        var (hasIntegers, hasGuids) = (_integer || _integerAndText, _guid || _guidAndText);
        if (hasTypedKey && _text && !(hasIntegers || hasGuids))
            return $"The key of {grain.Type} is a text. Write 'stringKey'.";
        if (_text || !(hasIntegers || hasGuids))
            return null;
        var parts = grain.Key.ToString().Split('+', 2);
        var (first, isCompound) = (parts[0], parts is [_, { Length: > 0 }]);
        var isInteger = first.Length is > 0 and <= 16 && first.All(char.IsAsciiHexDigitUpper) && first is not ['0', _, ..];
        var isGuid = first.Length == 32 && first.All(char.IsAsciiHexDigitLower);
        if (parts.Length == 1
            ? (isInteger && _integer) || (isGuid && _guid)
            : isCompound && ((isInteger && _integerAndText) || (isGuid && _guidAndText)))
            return null;

        return $"No call reaches {grain}, because the key of this grain is {DescribeForm(hasIntegers)}."
            + $" You can also write 'grainType' and '{(hasIntegers ? "integerKey" : "guidKey")}'.";
    }

    /// <summary>Returns the id of a grain, and its key as a number if the id has that in hexadecimal.</summary>
    public string Describe(GrainId grain)
    {
        var mayBeNumber = grainClass is null || _integer || _integerAndText;
        return !mayBeNumber || grain.TryGetGuidKey(out _, out _) || !grain.TryGetIntegerKey(out var number, out _)
            ? $"{grain}"
            : FormattableString.Invariant(
                $"{grain} ({(grainClass is null || _text ? "as an integer key: " : "the key is ")}{number})");
    }

    /// <returns>Null if a key that <c>GetGrain</c> makes can start with this text, or if the form is unknown.</returns>
    public string? FindPrefixProblem(string prefix)
    {
        var (hasIntegers, hasGuids) = (_integer || _integerAndText, _guid || _guidAndText);
        var parts = prefix.Split('+', 2);
        var (first, isWhole) = (parts[0], parts.Length == 2);
        var isInteger = first.Length <= 16 && first.All(char.IsAsciiHexDigitUpper) && first is not ['0', _, ..];
        var isGuid = first.Length <= 32 && first.All(char.IsAsciiHexDigitLower);
        var fits = isWhole
            ? (isInteger && first.Length > 0 && _integerAndText) || (isGuid && first.Length == 32 && _guidAndText)
            : (isInteger && hasIntegers) || (isGuid && hasGuids);
        return fits || _text || !(hasIntegers || hasGuids) ? null : $"Each key is {DescribeForm(hasIntegers)}.";
    }

    private string DescribeForm(bool hasIntegers) =>
        (hasIntegers
            ? "an integer in upper-case hexadecimal without leading zeros (42 is 2A)"
            : "a Guid as 32 lower-case digits without hyphens")
        + ((hasIntegers ? _integerAndText : _guidAndText) ? ", then a plus sign and a text" : "");

    private static bool Has<T>(Type? grainClass) => typeof(T).IsAssignableFrom(grainClass);
}
