using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Configuration;
using Orleans.Serialization.Serializers;
using static Orleans.Replication.Serialization.Classes.ReflectionExtensions;

namespace Orleans.Replication.Serialization.Binary;

/// <summary>Builds the models of types for Orleans' binary serializer. Members are numbered as Orleans' generator does.</summary>
/// <param name="codecs">Shows which classes have another codec than the generated one. Null to look only at declarations.</param>
internal sealed class BinaryModels(IFieldCodecProvider? codecs) : TypeModels
{
    private const string GeneratedNamespace = "OrleansCodeGen";

    private static readonly Type[] SurrogateCodecs =
    [
        typeof(SurrogateCodec<,,>), typeof(ValueTypeSurrogateCodec<,,>), typeof(ReferenceTypeSurrogateCodec<,>),
        typeof(GeneralizedReferenceTypeSurrogateCodec<,>), typeof(GeneralizedValueTypeSurrogateCodec<,>),
    ];

    /// <summary>The models that follow from the declarations alone.</summary>
    public static BinaryModels Declared { get; } = new(codecs: null);

    /// <returns>Null for a type without a <see cref="GenerateSerializerAttribute"/>.</returns>
    public static ClassModel? ClassOf(Type type) => type.Has<GenerateSerializerAttribute>() ? Declared.Of(type) as ClassModel : null;

    /// <summary>Returns all types of a program that have a serializer, without the generic ones.</summary>
    public static IEnumerable<Type> SerializedIn(TypeManifestOptions manifest) =>
        from codec in manifest.Serializers.Concat(manifest.FieldCodecs)
        where !codec.ContainsGenericParameters
        from contract in codec.GetInterfaces()
        where contract.Definition == typeof(IFieldCodec<>)
        select contract.GenericTypeArguments[0];

    /// <summary>Returns the type into which a converter turns the values of a type; null if it has none.</summary>
    public static Type? SurrogateOf(Type type, IFieldCodecProvider codecs) => codecs.TryGetCodec(type)?.GetType().Levels
        .FirstOrDefault(codec => SurrogateCodecs.Contains(codec.Definition))?.GenericTypeArguments[1];

    public override Conversion ConversionOf(Type type) =>
        codecs?.TryGetCodec(type)?.GetType() is { } codec && !IsGenerated(codec) && codec.IsOfApplication ? Conversion.Custom : Conversion.None;

    protected override TypeModel Create(Type type) => type switch
    {
        { AsScalar: { Wire: not WireKind.Unknown } scalar } => new ScalarModel(scalar),
        _ when type.Has<GenerateSerializerAttribute>() =>
            codecs is null || IsGenerated(codecs.TryGetCodec(type)?.GetType()) ? DescribeClass(type) : new OpaqueModel(type),
        { IsTuple: true } => new ClassModel(type, () => MembersOfTuple(type), isFree: _ => false),
        { AsCollection.FirstId: not null } => new CollectionModel(type, type.Parts[^1]) { Key = type.Parts is [var key, _] ? key : null },
        { IsAbstract: true } => new AbstractModel(type),
        _ => new OpaqueModel(type),
    };

    private static bool IsGenerated(Type? codec) => codec?.Namespace?.Split('.')[0] == GeneratedNamespace;

    private static ClassModel DescribeClass(Type type)
    {
        List<MemberModel> members = [];
        var sections = AddMembers(type, members);

        // A base class with a codec of its own, such as a list, has fields that no member describes.
        var parent = type.Levels.First(level => !level.Has<GenerateSerializerAttribute>());
        var firstSection = parent == typeof(object) || parent == typeof(ValueType) ? 0 : sections - 1;
        return new(type, () => members, isFree: key => key.Section >= firstSection)
        {
            Sections = sections,
            StoredBase = type.Levels.Skip(1).FirstOrDefault(level => !level.IsOfApplication) is { IsGenericType: true } items ? items : null,
            IsIncomplete = type.GetCustomAttribute<GenerateSerializerAttribute>(inherit: false)!.GenerateFieldIds != GenerateFieldIds.None,
            SkipsConstructor = type.IsClass && type.GetConstructor(Type.EmptyTypes) is null,
            HasCallbacks = type.OwnLevels.Any(level => level.IsDefined(typeof(SerializationCallbacksAttribute))),
        };
    }

    /// <summary>Adds the members of a class after those of its base classes.</summary>
    /// <returns>The number of sections.</returns>
    private static int AddMembers(Type type, List<MemberModel> members)
    {
        var isGenerated = type.Has<GenerateSerializerAttribute>();
        var parent = type.Levels.Skip(1).FirstOrDefault(level => !level.Has<SerializerTransparentAttribute>());
        var section = isGenerated && type.IsClass && parent is not null && parent != typeof(object) ? AddMembers(parent, members) : 0;
        if (isGenerated && HasParameterSection(type))
        {
            foreach (var parameter in ParametersOf(type))
            {
                var id = parameter.GetCustomAttribute<IdAttribute>();
                if (type.GetProperty(parameter.Name!, Own) is { } property && !property.IsDefined(typeof(IdAttribute)))
                    Add(property, id?.Id ?? (uint)parameter.Position, hasId: id is not null);
            }

            section++;
        }

        foreach (var member in type.OwnMembers)
        {
            if (member.GetCustomAttribute<IdAttribute>(inherit: false) is { } id)
                Add(member, id.Id, hasId: true);
        }

        return section + 1;

        void Add(MemberInfo member, uint id, bool hasId)
        {
            var name = members.Exists(other => other.Name == member.Name) ? $"{member.Name}{section}" : member.Name;
            members.Add(new(name, new(Name: null, section, id), member.ValueType, member) { Getter = member.Getter, HasId = hasId });
        }
    }

    private static IEnumerable<MemberModel> MembersOfTuple(Type type)
    {
        var isPair = type.Definition == typeof(KeyValuePair<,>);
        foreach (var (index, part) in type.GenericTypeArguments.Index())
        {
            var name = isPair ? (index == 0 ? "Key" : "Value") : index < 7 ? $"Item{index + 1}" : "Rest";
            var member = type.GetMember(name)[0];
            yield return new(name, new(Name: null, Id: (uint)(isPair ? index : index + 1)), part, member) { Getter = member.Getter };
        }
    }

    private static bool HasParameterSection(Type type) =>
        type.CustomAttributes.Where(attribute => attribute.AttributeType == typeof(GenerateSerializerAttribute))
            .SelectMany(attribute => attribute.NamedArguments)
            .Where(argument => argument.MemberName == nameof(GenerateSerializerAttribute.IncludePrimaryConstructorParameters))
            .Select(argument => (bool?)argument.TypedValue.Value).FirstOrDefault()
        ?? type.GetMember("PrintMembers", Own).Length > 0;

    /// <summary>Reflection does not mark a primary constructor, but the compiler derives <c>Deconstruct</c> from it.</summary>
    private static ParameterInfo[] ParametersOf(Type type) =>
        type.GetMethods(Own).FirstOrDefault(method => method.Name == "Deconstruct" && method.Has<CompilerGeneratedAttribute>()) is { } found
            ? type.GetConstructor(Own, [.. found.GetParameters().Select(one => one.ParameterType.GetElementType()!)])?.GetParameters() ?? []
            : [];
}
