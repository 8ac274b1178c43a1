using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>A field or property that Orleans' generated serializer stores.</summary>
/// <param name="Section">Each base class has its own ids, and so have the parameters of a record.</param>
internal readonly record struct StoredMember(int Section, uint Id, MemberInfo Member)
{
    /// <summary>False for a parameter that is numbered by its position.</summary>
    public bool HasId { get; init; } = true;

    public Type Type => (Member as FieldInfo)?.FieldType ?? ((PropertyInfo)Member).PropertyType;
}

/// <summary>The members of a class with <see cref="GenerateSerializerAttribute"/>, as Orleans numbers them.</summary>
internal sealed class StoredMembers
{
    public const BindingFlags Own =
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    private StoredMembers(Type type) => Add(type);

    public List<StoredMember> All { get; } = [];

    public int Sections { get; private set; }

    /// <returns>Null if the type has another serializer.</returns>
    public static StoredMembers? Of(Type type) =>
        type.IsDefined(typeof(GenerateSerializerAttribute), inherit: false) ? new(type) : null;

    /// <summary>False for the classes of .NET and of Orleans, which the application cannot change.</summary>
    public static bool IsOfApplication(Type type) =>
        type.Namespace?.Split('.')[0] is not (nameof(System) or nameof(Orleans))
        || type.Assembly.GetCustomAttribute<AssemblyCompanyAttribute>()?.Company.Split(' ')[0] != nameof(Microsoft);

    /// <summary>Returns all types of a program that have a serializer, without the generic ones.</summary>
    public static IEnumerable<Type> SerializedIn(TypeManifestOptions manifest) =>
        from codec in manifest.Serializers.Concat(manifest.FieldCodecs)
        where !codec.ContainsGenericParameters
        from contract in codec.GetInterfaces()
        where contract.IsGenericType && contract.GetGenericTypeDefinition() == typeof(IFieldCodec<>)
        select contract.GenericTypeArguments[0];

    private static bool HasParameterSection(Type type) =>
        type.CustomAttributes.Where(attribute => attribute.AttributeType == typeof(GenerateSerializerAttribute))
            .SelectMany(attribute => attribute.NamedArguments)
            .Where(argument => argument.MemberName == nameof(GenerateSerializerAttribute.IncludePrimaryConstructorParameters))
            .Select(argument => (bool?)argument.TypedValue.Value).FirstOrDefault()
        ?? type.GetMember("PrintMembers", Own).Length > 0;

    /// <summary>Reflection does not mark a primary constructor, but the compiler derives <c>Deconstruct</c> from it.</summary>
    private static ParameterInfo[] ParametersOf(Type type) =>
        type.GetMethods(Own).FirstOrDefault(
            method => method.Name == "Deconstruct" && method.IsDefined(typeof(CompilerGeneratedAttribute))) is { } found
            ? type.GetConstructor(Own, [.. found.GetParameters().Select(one => one.ParameterType.GetElementType()!)])
                ?.GetParameters() ?? []
            : [];

    private void Add(Type type)
    {
        var isGenerated = type.IsDefined(typeof(GenerateSerializerAttribute), inherit: false);
        var parent = type.BaseType;
        while (parent?.IsDefined(typeof(SerializerTransparentAttribute), inherit: false) == true)
            parent = parent.BaseType;
        if (isGenerated && type.IsClass && parent is not null && parent != typeof(object))
            Add(parent);
        if (isGenerated && HasParameterSection(type))
        {
            All.AddRange(
                from parameter in ParametersOf(type)
                let property = type.GetProperty(parameter.Name!, Own)
                where property?.IsDefined(typeof(IdAttribute)) == false
                let id = parameter.GetCustomAttribute<IdAttribute>()?.Id ?? (uint)parameter.Position
                select new StoredMember(Sections, id, property) { HasId = parameter.IsDefined(typeof(IdAttribute)) });
            Sections++;
        }

        All.AddRange(
            from member in type.GetFields(Own).Concat<MemberInfo>(type.GetProperties(Own))
            let id = member.GetCustomAttribute<IdAttribute>(inherit: false)
            where id is not null
            select new StoredMember(Sections, id.Id, member));
        Sections++;
    }
}
