using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Adds to a contract the members with an [Id] that Orleans' JSON loses: those that are not public, and those without a setter.
/// From then on, each counts as a member with a private setter. So does the value of a union.
/// </summary>
/// <remarks>A field that a written getter returns is not written again. The getter's value is read into that field.</remarks>
internal static class IdMembers
{
    /// <summary>The field through which each added member is set; null if it has a setter. An entry ends with its contract.</summary>
    private static readonly ConditionalWeakTable<JsonProperty, FieldInfo?> Added = [];

    public static bool Contains(JsonProperty property) => Added.TryGetValue(property, out _);

    public static bool IsSetThroughField(JsonProperty property) => Added.TryGetValue(property, out var field) && field is not null;

    /// <summary>False if each member with an [Id] is public and can be set. That is faster to find out than a contract.</summary>
    public static bool MayBeIn(Type type) => type.UnionValue is not null || !DeclaredIn(type).All(member =>
        member is PropertyInfo { GetMethod.IsPublic: true, SetMethod.IsPublic: true } or FieldInfo { IsPublic: true, IsInitOnly: false });

    /// <param name="create">The resolver's method that creates a property.</param>
    public static void AddTo(JsonObjectContract contract, JsonProbe probe, Func<MemberInfo, MemberSerialization, JsonProperty> create)
    {
        if (contract.MemberSerialization == MemberSerialization.Fields)
            return;
        if (contract.CreatedType.UnionValue?.OwnField is { } @case && probe.Form >= ExactMark.Newest && JsonMember.Of(contract)
            .FirstOrDefault(member => member.Declared.Name == nameof(IUnion.Value)) is { Property: var value })
        {
            value.ValueProvider = new UnionSetter(value.ValueProvider!, @case);
            Added.Add(value, @case);
        }

        var written = JsonMember.Of(contract).Select(member => (Member: member, Field: FieldOf(member))).ToList();
        foreach (var declared in DeclaredIn(contract.CreatedType))
        {
            var showing = written.FindAll(one => Shows(one.Member, one.Field, declared));
            if (showing.Exists(one => IsRead(one.Member)) || written.Exists(one => Replaces(one.Member, declared)))
                continue;
            if (showing is [])
                AddHidden(contract, declared, create(declared, MemberSerialization.OptOut), probe);
            else if (showing[0] is (var member, { } field))
                SetThrough(member.Property, field);
        }
    }

    /// <summary>Those of a base class come first, so they keep their names if a subclass gains a member.</summary>
    private static IEnumerable<MemberInfo> DeclaredIn(Type type) =>
        from level in type.OwnLevels.Reverse()
        from member in level.OwnMembers
        where member.Has<IdAttribute>() && !IsExempt(member)
        let declared = PropertyOf(member) ?? member
        where !IsExempt(declared)
        select declared;

    /// <summary>Finds the property of <c>[field: Id(0)]</c>.</summary>
    private static MemberInfo? PropertyOf(MemberInfo field) =>
        field.DeclaringType!.OwnMembers.FirstOrDefault(one => one is PropertyInfo && one.OwnField == field);

    private static bool IsExempt(MemberInfo member) => member.IsDefined(typeof(JsonIgnoreAttribute))
        || member.IsDefined(typeof(NonSerializedAttribute)) || member.IsDefined(typeof(IgnoreDataMemberAttribute))
        || member.IsDefined(typeof(JsonExtensionDataAttribute));

    private static FieldInfo? FieldOf(JsonMember member) =>
        (member.Declared as FieldInfo ?? Getters.FindField(member)) is { } field && member.Type.IsAssignableFrom(field.FieldType)
            ? field
            : null;

    /// <summary>A property may be written as its override.</summary>
    private static bool Shows(JsonMember member, FieldInfo? field, MemberInfo declared) => declared is PropertyInfo
        ? member.Declared.Name == declared.Name
        : field?.HasSameMetadataDefinitionAs(declared) == true;

    private static bool IsRead(JsonMember member) => member.Property.Writable || member.IsParameter || member.HasPrivateSetter;

    /// <summary>The setter of <c>Size</c> or a constructor fills <c>_size</c>, whatever the getter does.</summary>
    private static bool Replaces(JsonMember member, MemberInfo declared) =>
        IsRead(member) && !IsAutomatic(member) && MemberNames.AreSame(member.Declared.Name, declared.Name);

    private static bool IsAutomatic(JsonMember member) => member is { IsPlain: true, IsParameter: false };

    private static void AddHidden(JsonObjectContract contract, MemberInfo declared, JsonProperty property, JsonProbe probe)
    {
        var field = declared is PropertyInfo { SetMethod: null } ? FieldOf(new(contract, property, declared)) : null;
        var hasAccessors = declared is not PropertyInfo accessors
            || (accessors.GetMethod is not null && (accessors.SetMethod is not null || field is not null));
        if (!hasAccessors || (property.Converter is null && !probe.CanCreate(property.PropertyType!)))
            return;

        // An opt-in class lists the members that it ignores, and any class lists those with a private getter.
        var namesake = contract.Properties.GetProperty(property.PropertyName!, StringComparison.Ordinal);
        if (namesake is not null && namesake.DeclaringType == declared.DeclaringType && namesake.UnderlyingName == declared.Name)
            contract.Properties.Remove(namesake);
        else if (namesake is not null && declared is PropertyInfo { GetMethod.IsVirtual: true })
            return;
        else if (namesake is not null)
            property.PropertyName = $"{declared.DeclaringType!.Name}.{property.PropertyName}";
        property.Readable = true;
        property.Writable = false;
        contract.Properties.Add(property);
        if ((field ?? declared as FieldInfo) is { } target)
            SetThrough(property, target);
        else
            Added.Add(property, null);
    }

    private static void SetThrough(JsonProperty property, FieldInfo field)
    {
        property.ValueProvider = new FieldSetter(property.ValueProvider!, field);
        Added.Add(property, field);
    }

    /// <summary>The usual contracts with these members, for code that only looks at names and types.</summary>
    internal sealed class Resolver(JsonProbe probe) : MarkedContracts
    {
        protected override JsonObjectContract CreateObjectContract(Type objectType)
        {
            var contract = base.CreateObjectContract(objectType);
            AddTo(contract, probe, CreateProperty);
            return contract;
        }
    }

    private sealed class FieldSetter(IValueProvider getter, FieldInfo field) : IValueProvider
    {
        public object? GetValue(object target) => getter.GetValue(target);

        /// <summary>Without class names in the record, JSON chooses a class that fits only the getter. The write is then refused.</summary>
        public void SetValue(object target, object? value)
        {
            if (value is null || field.FieldType.IsInstanceOfType(value))
                field.SetValue(target, value);
        }
    }
}
