using System.Reflection;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>
/// Builds the models of types for a serializer whose rules are unknown. It expects what nearly each serializer stores: public fields, and
/// properties with a public setter. Serializers name their attributes alike, such as <c>IgnoreMember</c> and <c>ProtoIgnore</c>.
/// </summary>
internal sealed class UnknownModels : TypeModels
{
    public static UnknownModels Instance { get; } = new();

    public override Conversion ConversionOf(Type type) => type.IsOfApplication && HasMark(type, "Converter", "Formatter")
        ? Conversion.Custom
        : Conversion.None;

    protected override TypeModel Create(Type type)
    {
        var attributes = type.OwnLevels.SelectMany(level => level.GetMethods(ReflectionExtensions.Own)).SelectMany(one => one.CustomAttributes);
        var hasCallbacks = attributes.Select(one => one.AttributeType).Concat(type.GetInterfaces())
            .Any(one => one.Name.Contains("serializ", StringComparison.OrdinalIgnoreCase));
        return new ClassModel(type, () => MembersOf(type), isFree: _ => false) { HasCallbacks = hasCallbacks };
    }

    private static bool HasMark(MemberInfo member, params string[] words) =>
        member.CustomAttributes.Any(attribute => words.Any(word => attribute.AttributeType.Name.Contains(word, StringComparison.Ordinal)));

    private static IEnumerable<MemberModel> MembersOf(Type type) =>
        from member in type.Levels.TakeWhile(level => !level.IsOfRuntime || level.IsOfApplication).SelectMany(level => level.OwnMembers)
        where member is FieldInfo or PropertyInfo { GetMethod: not null } && (member as PropertyInfo)?.GetIndexParameters() is null or []
        let isDecided = (HasMark(member, "Ignore", "Converter", "Formatter") && !member.HasConditionalIgnore)
            || type.GetMethods().Any(method => method.Name == $"ShouldSerialize{member.Name}")
        where isDecided || member is FieldInfo { IsPublic: true } or PropertyInfo { GetMethod.IsPublic: true, SetMethod.IsPublic: true }
        select new MemberModel(member.Name, new(member.Name), member.ValueType, member) { Getter = member.Getter, IsConditional = isDecided };
}
