using System.Collections;
using System.ComponentModel;
using System.Reflection;
using System.Text.RegularExpressions;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Serialization;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Recognizes the classes in which JSON sets each member to its stored value. A reader fills a new object, so the constructor and
/// the initial values count too. In doubt, a class is not plain.
/// </summary>
/// <param name="binder">Finds the class that a record names.</param>
internal sealed partial class PlainJsonClasses(ISerializationBinder? binder)
{
    /// <summary>Initial objects can contain each other.</summary>
    private const int MaxInitialDepth = 3;

    private static readonly JsonSerializer Usual = new();

    /// <summary>True for Orleans' own settings, apart from their converters and the layout of the text.</summary>
    public static bool AreUsual(JsonSerializerSettings settings) => settings is
    {
        TypeNameHandling: TypeNameHandling.All,
        PreserveReferencesHandling: PreserveReferencesHandling.Objects,
        DefaultValueHandling: DefaultValueHandling.Ignore or DefaultValueHandling.Include,
        MissingMemberHandling: MissingMemberHandling.Ignore,
        MetadataPropertyHandling: MetadataPropertyHandling.Default,
        ReferenceLoopHandling: ReferenceLoopHandling.Error,
        FloatFormatHandling: FloatFormatHandling.String,
        ConstructorHandling: ConstructorHandling.AllowNonPublicDefaultConstructor,
        SerializationBinder: null or OrleansJsonSerializationBinder,
        MaxDepth: null or >= RoundTripProof.MaxJsonDepth,
        ReferenceResolverProvider: null,
        EqualityComparer: null,
        Error: null,
    };

    public static bool HasIsoTimes(JsonSerializer serializer) =>
        serializer.DateFormatHandling == Usual.DateFormatHandling && serializer.DateFormatString == Usual.DateFormatString;

    /// <summary>False if a reader would not find the type, or would not allow it.</summary>
    public bool CanName(Type type)
    {
        var name = AssemblyDetails().Replace(type.FullName!, "");
        return binder is null || type.Equals(JsonProbe.Try(() => binder.BindToType(type.Assembly.GetName().Name, name)));
    }

    /// <returns>The members that hold values; null if the class is not plain.</returns>
    public ProvenMember[]? Prove(Type type, Func<Type, bool> hasConverter)
    {
        if (!type.IsClass || JsonProbe.Plain.ResolveContract(type) is not JsonObjectContract contract || !CanName(type))
            return null;
        var all = JsonMember.Of(contract).ToList();
        if (all.Exists(member => HasSettings(member.Declared) || member.Property.ShouldSerialize is not null
            || member.Property.GetIsSpecified is not null) || HasSettings(type) || contract.ExtensionDataSetter is not null)
            return null;

        // A reader would fill the object or the list of a computed getter.
        var members = all.FindAll(member => member.HoldsValue);
        if (all.Except(members).Any(getter => !getter.HasSimpleType || hasConverter(getter.Type)))
            return null;
        if (!JsonMember.UsesParameters(contract))
            return ProveFilled(contract, members);
        return OnlyAssigns(contract, members) ? [.. members.Select(member => new ProvenMember(member.Declared))] : null;
    }

    /// <summary>What a record leaves out of the name of a generic argument.</summary>
    [GeneratedRegex(@", Version=[^\]]*")]
    private static partial Regex AssemblyDetails();

    private static bool HasSettings(MemberInfo member) => member.GetCustomAttributes(inherit: true).Any(attribute =>
        attribute is DefaultValueAttribute or TypeConverterAttribute
        || attribute.GetType().Namespace is "Newtonsoft.Json" or "System.Runtime.Serialization");

    private static ProvenMember[]? ProveFilled(JsonObjectContract contract, List<JsonMember> members)
    {
        if (CreateBlank(contract) is not { } first || CreateBlank(contract) is not { } second)
            return null;
        var seen = new HashSet<object>(ReferenceEqualityComparer.Instance);
        var isPlain = members.TrueForAll(member => IsSet(member, first) && IsFresh(member, first, second, seen, depth: 0));
        return isPlain ? [.. members.Select(member => new ProvenMember(member.Declared, member.ValueIn(first) is not null))] : null;
    }

    private static object? CreateBlank(JsonObjectContract contract) =>
        contract.OverrideCreator is null ? JsonProbe.Try(() => contract.DefaultCreator?.Invoke()) : null;

    /// <summary>A list without a setter is filled in its place.</summary>
    private static bool IsSet(JsonMember member, object blank) =>
        member.Property.Writable || (member.ValueIn(blank) is { } initial && JsonProbe.IsList(initial));

    /// <summary>True if the initial value of a member is overwritten, or is filled as a new object of its type would be.</summary>
    /// <param name="first">A new owner.</param>
    /// <param name="second">Another new owner, which must share no object with the first.</param>
    private static bool IsFresh(JsonMember member, object first, object second, HashSet<object> seen, int depth)
    {
        if (member.ValueIn(first) is not { } initial || initial.GetType().Is(TypeTraits.BuiltIn) || member.Type.IsArray)
            return true;
        var twin = member.ValueIn(second);
        if (initial is ValueType || initial.GetType() != member.Type || twin is null || !seen.Add(initial) || !seen.Add(twin))
            return false;
        if (initial is IEnumerable)
            return member.Type.HasItems && !JsonProbe.HasItems(initial) && HasDefaultComparer(initial);

        if (depth == MaxInitialDepth || JsonProbe.Plain.ResolveContract(member.Type) is not JsonObjectContract inner
            || CreateBlank(inner) is not { } blank)
            return false;
        return JsonMember.Of(inner).Where(part => part.HoldsValue)
            .All(part => StartsAlike(part.ValueIn(initial), part.ValueIn(blank)) && IsFresh(part, initial, twin, seen, depth + 1));
    }

    private static bool StartsAlike(object? value, object? usual) =>
        value is null or string or ValueType ? Equals(value, usual) : usual is not null;

    /// <summary>Another comparer could take two stored keys for one.</summary>
    private static bool HasDefaultComparer(object collection)
    {
        var comparer = collection.GetType().GetProperty(nameof(HashSet<>.Comparer));
        return comparer is null
            || Equals(comparer.GetValue(collection), comparer.GetValue(JsonProbe.Try(() => Activator.CreateInstance(collection.GetType()))));
    }

    /// <summary>True if the only constructor stores each parameter in the member of its name, as that of a record does.</summary>
    private static bool OnlyAssigns(JsonObjectContract contract, List<JsonMember> members)
    {
        var type = contract.CreatedType;
        if (type.BaseType != typeof(object) || contract.OverrideCreator is not null || type.GetConstructors() is not [var constructor])
            return false;
        var parameters = constructor.GetParameters();
        if (Array.Exists(parameters, parameter => parameter.GetCustomAttributes(inherit: false).Any(one => one is JsonPropertyAttribute))
            || !Constructors.OnlyAssign(constructor))
            return false;

        var assigned = parameters.Select(parameter => members.Find(member =>
            member.Declared is PropertyInfo && member.Declared.Name.Equals(parameter.Name, StringComparison.OrdinalIgnoreCase))).ToList();
        var hasDistinctNames = members.DistinctBy(member => member.Declared.Name, StringComparer.OrdinalIgnoreCase).Count() == members.Count;
        return hasDistinctNames && !assigned.Contains(null) && members.Except(assigned).All(member => member!.Property.Writable);
    }
}
