using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Groups.States;

/// <summary>The key of a named state of a grain: <c>grain | state name</c>.</summary>
internal static class StateKey
{
    /// <summary>Encodes a key.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Encode(GrainId grain, string stateName) => FieldWriter.Key().Grain(grain).Text(stateName).ToKey();

    /// <summary>True if the key has the format of <see cref="Encode"/>.</summary>
    public static bool IsKey(FieldReader key)
    {
        key.SkipGrain();
        return !key.Span().IsEmpty && key.IsEnd;
    }

    /// <summary>Returns the grain in a valid key.</summary>
    public static GrainId GrainOf(ReadOnlySpan<byte> key) => FieldReader.Key(key).Grain();

    /// <summary>Decodes a key.</summary>
    /// <exception cref="UnreadableStateException">The key is malformed.</exception>
    public static (GrainId Grain, string StateName) Decode(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        return (reader.Grain(), reader.Text());
    }

    /// <summary>Describes a state in an error message.</summary>
    public static string Describe(ReadOnlySpan<byte> key)
    {
        try
        {
            var (grain, name) = Decode(key);
            return $"state '{name}' of grain {grain}";
        }
        catch (UnreadableStateException)
        {
            return "an unknown state";
        }
    }
}
