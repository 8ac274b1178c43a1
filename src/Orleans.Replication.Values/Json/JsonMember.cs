using System.Collections;
using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>A field or property that JSON writes, and how it is declared.</summary>
internal sealed record JsonMember(JsonObjectContract Owner, JsonProperty Property, MemberInfo Declared)
{
    // Instructions of ECMA-335, partition III. A debug build jumps to the end of a getter.
    private const byte Nop = 0x00, LoadThis = 0x02, LoadField = 0x7B, Jump = 0x2B, Return = 0x2A;

    public Type Type => Property.PropertyType!;

    /// <summary>True if a new object gets this member through its constructor.</summary>
    public bool IsParameter =>
        UsesParameters(Owner) && Owner.CreatorParameters.GetClosestMatchProperty(Property.PropertyName!) is not null;

    /// <summary>True if it only holds a value: no code of the application runs when it is set.</summary>
    public bool IsPlain => Declared is { HasSetterWithCode: false, MayCompute: false } || IdMembers.IsSetThroughField(Property);

    /// <summary>False for a getter that computes its value.</summary>
    public bool HoldsValue => IsPlain || IsParameter || Declared is PropertyInfo { SetMethod: not null };

    /// <summary>True if its getter only returns a field. Its value then follows from no other member, and from no clock.</summary>
    public bool HasOwnField => IsPlain || ((PropertyInfo)Declared).GetMethod!.GetMethodBody()?.GetILAsByteArray()
        is [LoadThis, LoadField, _, _, _, _, Return] or [Nop, LoadThis, LoadField, _, _, _, _, _, Jump, 0, _, Return];

    /// <summary>True if it is only read because it has an [Id]. That includes the <see cref="IdMembers"/>.</summary>
    public bool HasPrivateSetter => IdMembers.Contains(Property)
        || (!Property.HasMemberAttribute && Declared is PropertyInfo { SetMethod.IsPublic: false }
            && Declared.IsDefined(typeof(IdAttribute)) && Declared.DeclaringType!.IsOfApplication);

    /// <summary>True if it may keep a collection to which JSON adds the stored items, and no attribute decides that.</summary>
    public bool HoldsCollection => Type is { IsArray: false, IsValueType: false, Namespace: not "System.Collections.Immutable" }
        && Type != typeof(string) && Type.IsAssignableTo(typeof(IEnumerable)) && !StackOrder.IsStack(Type)
        && Property is { Converter: null, ObjectCreationHandling: null } && Declared.DeclaringType!.IsOfApplication
        && (HoldsValue || Getters.FindField(this) is not null);

    /// <summary>True for a number, a flag, a text or a date.</summary>
    public bool HasSimpleType => Type == typeof(string) || (Nullable.GetUnderlyingType(Type) ?? Type)
        is { IsEnum: true } or { IsValueType: true, IsGenericType: false, Namespace: nameof(System) };

    /// <summary>The default of its type.</summary>
    public object? Default => Type is { IsValueType: true, IsByRefLike: false } ? Array.CreateInstance(Type, 1).GetValue(0) : null;

    /// <summary>The value that Orleans' settings leave out.</summary>
    public object? Omitted => Property.DefaultValue ?? Default;

    public static IEnumerable<JsonMember> Of(JsonObjectContract owner) =>
        from property in owner.Properties
        where property is { Ignored: false, Readable: true }
        let declared = FindDeclared(property)
        where declared is not null
        select new JsonMember(owner, property, declared);

    /// <returns>Null for a parameter of a constructor, and for a property that a resolver has made up.</returns>
    public static MemberInfo? FindDeclared(JsonProperty property) =>
        property.DeclaringType?.GetMember(property.UnderlyingName ?? "", ReflectionExtensions.Own).FirstOrDefault();

    public static bool UsesParameters(JsonObjectContract contract) =>
        contract.CreatorParameters.Count > 0 && (contract.OverrideCreator is not null || contract.DefaultCreator is null);

    public bool SkipsNull(JsonSerializerSettings given) =>
        (Property.NullValueHandling ?? Owner.ItemNullValueHandling ?? given.NullValueHandling) == NullValueHandling.Ignore;

    /// <summary>Lets 0, false and null pass, unless an attribute of the application decides that.</summary>
    /// <param name="withNull">False if only a member that is declared nullable can be null.</param>
    public void IncludeDefaults(JsonSerializerSettings given, bool withNull = false)
    {
        Property.DefaultValueHandling ??= given.DefaultValueHandling & DefaultValueHandling.Populate;
        if (withNull || Declared.MayBeNull)
            Property.NullValueHandling ??= Owner.ItemNullValueHandling ?? NullValueHandling.Include;
    }

    /// <returns>Null also if the getter throws.</returns>
    public object? ValueIn(object? owner) => owner is null ? null : JsonProbe.Try(() => Property.ValueProvider!.GetValue(owner));
}
