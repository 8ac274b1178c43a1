// A copy from release 0.5.0. Never correct it: it shows what that release does.
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.JsonClasses.Frozen;

/// <summary>Finds out what some JSON settings do with a type, mostly by trying it. Thread-safe.</summary>
/// <param name="contractOf">Returns a contract, which may not be corrected yet.</param>
internal sealed class JsonProbe(JsonSerializerSettings given, Func<Type, JsonContract> contractOf)
{
    private static readonly DefaultContractResolver Unmarked = new();

    private JsonSerializerSettings Settings => new(given) { ContractResolver = Unmarked, Error = null };

    /// <summary>Runs the application's code on values that it has not made. A failure only means that nothing is known.</summary>
    public static object? Try(Func<object?> get)
    {
        try
        {
            return get();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <summary>Returns the contract of a class of the application that is read member by member; null for others.</summary>
    public JsonObjectContract? FindClass(Type type) =>
        contractOf(type) is JsonObjectContract { CreatedType.IsAbstract: false } contract
        && JsonMember.IsOfApplication(contract.CreatedType) && !HasConverter(contract)
            ? contract
            : null;

    /// <summary>Returns what an empty record is read as; null if the class refuses that.</summary>
    public object? CreateBlank(JsonObjectContract contract) =>
        Try(() => JsonConvert.DeserializeObject("{}", contract.CreatedType, Settings))
        ?? Try(() => contract.DefaultCreator?.Invoke());

    /// <summary>False for a class without a usable constructor, and for a dictionary such as an immutable one.</summary>
    public bool CanCreate(Type type) => type.IsAbstract || type.IsValueType || contractOf(type) switch
    {
        var contract when contract.DefaultCreator is not null || HasConverter(contract) => true,
        JsonObjectContract contract => contract.CreatorParameters.Count > 0 || contract.OverrideCreator is not null,
        JsonDictionaryContract => !given.PreserveReferencesHandling.HasFlag(PreserveReferencesHandling.Objects),
        _ => true,
    };

    /// <summary>Converters can fail at a default, and so can structs such as <c>ImmutableArray</c>.</summary>
    public bool CanRead(JsonMember member, object? value)
    {
        var settings = Settings;
        if (member.Property.Converter is { } converter)
            settings.Converters.Insert(0, converter);
        return Try(() => Equals(value, JsonConvert.DeserializeObject(
            JsonConvert.SerializeObject(value, member.Type, settings), member.Type, settings))) is true;
    }

    private bool HasConverter(JsonContract contract) => contract.Converter is not null
        || JsonSerializer.CreateDefault(given).Converters.Any(converter => converter.CanConvert(contract.CreatedType));
}
