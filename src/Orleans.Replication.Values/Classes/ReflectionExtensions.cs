using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>What the declaration of a type or of a member shows. That is the same for each serializer.</summary>
internal static class ReflectionExtensions
{
    /// <summary>All instance members that a type declares itself.</summary>
    public const BindingFlags Own = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    extension(Type type)
    {
        /// <summary>The type, and then its base classes.</summary>
        public IEnumerable<Type> Levels => type.BaseType is { } parent ? parent.Levels.Prepend(type) : [type];

        /// <summary>The <c>Levels</c> that belong to the application.</summary>
        public IEnumerable<Type> OwnLevels => type.Levels.TakeWhile(level => level.IsOfApplication);

        /// <summary>The fields, and then the properties, without those of base classes.</summary>
        public IEnumerable<MemberInfo> OwnMembers => [.. type.GetFields(Own), .. type.GetProperties(Own)];

        /// <summary>The type of the items of an array, or the type arguments.</summary>
        public Type[] Parts => type.IsArray ? [type.GetElementType()!] : type.GenericTypeArguments;

        /// <summary>A generic type without its arguments. Any other type is its own definition.</summary>
        public Type Definition => type.IsGenericType ? type.GetGenericTypeDefinition() : type;

        /// <summary>True for a struct, and for a class without a field that can be set. To change such an object, code replaces it.</summary>
        public bool IsReplacedToChange => type.IsValueType || type.Levels.All(level => level.GetFields(Own).All(one => one.IsInitOnly));

        /// <summary>The property that holds the case of a union of C#; null for any other type, also for a hand-written union.</summary>
        public PropertyInfo? UnionValue =>
            type.IsValueType && type.Has<UnionAttribute>() && type.GetProperty(nameof(IUnion.Value)) is { OwnField: not null } value ? value : null;

        /// <summary>The types of the cases of a union.</summary>
        public IEnumerable<Type> UnionCases => type.GetConstructors().Where(one => one.Has<CompilerGeneratedAttribute>())
            .Select(one => one.GetParameters()[0].ParameterType).Select(one => Nullable.GetUnderlyingType(one) ?? one);

        /// <summary>Returns the arguments of a generic interface that the type is or implements; null if it lacks that interface.</summary>
        public Type[]? ArgumentsOf(Type open) =>
            type.GetInterfaces().Prepend(type).FirstOrDefault(one => one.Definition == open)?.GenericTypeArguments;
    }

    extension(MemberInfo member)
    {
        /// <summary>The type of a field or of a property.</summary>
        public Type ValueType => (member as FieldInfo)?.FieldType ?? ((PropertyInfo)member).PropertyType;

        /// <summary>Reads a field or a property.</summary>
        public Func<object, object?> Getter => member is FieldInfo info ? info.GetValue : ((PropertyInfo)member).GetValue;

        /// <summary>The field itself, or the field that the compiler has made for a property; null if there is none.</summary>
        public FieldInfo? OwnField => member as FieldInfo ?? member.DeclaringType!.GetField($"<{member.Name}>k__BackingField", Own);

        /// <summary>True for a field, and for a property whose accessors only use its own field.</summary>
        public bool IsAutomatic => member is not PropertyInfo property || !property.GetAccessors(nonPublic: true).Any(HasCode);

        public bool HasSetterWithCode => member is PropertyInfo { SetMethod: { } setter } && HasCode(setter);

        /// <summary>True for a property that has only a getter with code.</summary>
        public bool MayCompute => member is PropertyInfo { SetMethod: null, GetMethod: { } getter } && HasCode(getter);

        /// <summary>True if the application has marked a member as one that is not stored, for any serializer.</summary>
        public bool IsTransient => member.OwnField?.IsDefined(typeof(NonSerializedAttribute)) == true || (!member.HasConditionalIgnore
            && member.CustomAttributes.Any(attribute => attribute.AttributeType.Name is "JsonIgnoreAttribute" or "IgnoreDataMemberAttribute"));

        /// <summary>True if the <c>[JsonIgnore]</c> of System.Text.Json only leaves out null or 0, which gives up no value.</summary>
        public bool HasConditionalIgnore => member.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition
            is JsonIgnoreCondition.Never or JsonIgnoreCondition.WhenWritingNull or JsonIgnoreCondition.WhenWritingDefault;

        /// <summary>False for a member that is declared as not nullable.</summary>
        public bool MayBeNull => (member is PropertyInfo property
            ? new NullabilityInfoContext().Create(property)
            : new NullabilityInfoContext().Create((FieldInfo)member)).ReadState != NullabilityState.NotNull;

        /// <summary>True if a type or a member itself has an attribute. Those of base classes do not count.</summary>
        public bool Has<TAttribute>()
            where TAttribute : Attribute => member.IsDefined(typeof(TAttribute), inherit: false);
    }

    private static bool HasCode(MethodInfo accessor) => !accessor.IsDefined(typeof(CompilerGeneratedAttribute));
}
