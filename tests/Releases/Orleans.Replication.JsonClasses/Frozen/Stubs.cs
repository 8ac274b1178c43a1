using System.Reflection;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.JsonClasses.Frozen;

/// <summary>Replaces the warnings of release 0.5.0, which change no record and no value.</summary>
internal sealed class JsonAdvice
{
    public Action<JsonMember> LosesDefault { get; } = _ => { };

    public Action<JsonMember> KeepsInitialItems { get; } = _ => { };

    public Action<JsonMember> CannotCreate { get; } = _ => { };

    public Action<JsonMember> IsNotRead { get; } = _ => { };

    public Action<JsonMember, string> NeedsContracts { get; } = (_, _) => { };

    public Action<JsonObjectContract, object?> FindUnstored { get; } = (_, _) => { };

    public Action<Type> OwnResolver { get; } = _ => { };
}

/// <summary>Behaves as in release 0.5.0 when the serializer is called without the checks of a write.</summary>
internal static class JsonWatch
{
    public static bool MayGoDeeper() => true;

    public static void Suspect()
    {
    }
}

internal static class StoredMembers
{
    public const BindingFlags Own =
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;
}
