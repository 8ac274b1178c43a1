// A copy from release 0.5.0. Never correct it: it shows what that release does.
using System.Reflection;
using System.Runtime.CompilerServices;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.JsonClasses.Frozen;

/// <summary>A field or property that JSON writes, and how it is declared.</summary>
internal sealed record JsonMember(JsonObjectContract Owner, JsonProperty Property, MemberInfo Declared)
{
    public Type Type => Property.PropertyType!;

    /// <summary>True if a new object gets this member through its constructor.</summary>
    public bool IsParameter =>
        UsesParameters(Owner) && Owner.CreatorParameters.GetClosestMatchProperty(Property.PropertyName!) is not null;

    /// <summary>True if it only holds a value: no code of the application runs when it is set.</summary>
    public bool IsPlain => Declared is not PropertyInfo property
        || (property.SetMethod ?? property.GetMethod)!.IsDefined(typeof(CompilerGeneratedAttribute));

    /// <summary>False for a getter that computes its value.</summary>
    public bool HoldsValue => IsPlain || IsParameter || Declared is PropertyInfo { SetMethod: not null };

    /// <summary>True if it is only read because it has an [Id].</summary>
    public bool HasPrivateSetter => Property is { Writable: true, HasMemberAttribute: false } && !IsParameter
        && Declared is PropertyInfo { SetMethod.IsPublic: false };

    public bool MayBeNull => (Declared is PropertyInfo property
        ? new NullabilityInfoContext().Create(property)
        : new NullabilityInfoContext().Create((FieldInfo)Declared)).ReadState != NullabilityState.NotNull;

    public static IEnumerable<JsonMember> Of(JsonObjectContract owner) =>
        from property in owner.Properties
        where property is { Ignored: false, Readable: true }
        from declared in property.DeclaringType!.GetMember(property.UnderlyingName!, StoredMembers.Own).Take(1)
        select new JsonMember(owner, property, declared);

    public static bool UsesParameters(JsonObjectContract contract) =>
        contract.CreatorParameters.Count > 0 && (contract.OverrideCreator is not null || contract.DefaultCreator is null);

    /// <summary>False for the classes of .NET and of Orleans, which stay as their authors have tested them.</summary>
    public static bool IsOfApplication(Type type) =>
        type.Namespace?.Split('.')[0] is not (nameof(System) or nameof(Orleans))
        || type.Assembly.GetCustomAttribute<AssemblyCompanyAttribute>()?.Company.Split(' ')[0] != nameof(Microsoft);

    /// <returns>Null also if the getter throws.</returns>
    public object? ValueIn(object? owner) => owner is null ? null : JsonProbe.Try(() => Property.ValueProvider!.GetValue(owner));
}
