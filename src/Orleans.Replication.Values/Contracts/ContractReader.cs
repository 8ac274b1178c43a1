using System.Globalization;
using System.Reflection;
using System.Runtime.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Kept;
using Orleans.Runtime;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// Describes what one format stores of types, and adds their classes to a set. No constructor and no getter of a
/// stored class runs. But JSON runs resolvers and converters: see <see cref="JsonExtensions"/>.
/// </summary>
internal abstract class ContractReader(string format, ContractSet set, KnownClasses classes)
{
    /// <summary>Generic classes can contain ever more types. Further ones are opaque.</summary>
    private const int MaxTypes = 50_000;

    /// <summary>
    /// The most instances of a generic class that one instance of it leads to, as <c>Field&lt;T&gt;</c> does with a member
    /// <c>Field&lt;T[]&gt;</c>. Further ones are opaque.
    /// </summary>
    private const int MaxNestedInstances = 256;

    private readonly Dictionary<Type, StoredType> _types = [];
    private readonly Queue<(Type Class, StoredType Type, Origin? Origin)> _waiting = [];

    /// <summary>Leads to the generic class that is being described; null for any other class.</summary>
    private Origin? _origin;

    public string Format => format;

    public virtual StoredNaming Naming => StoredNaming.All;

    protected KnownClasses Classes => classes;

    public static StoredType Opaque(Type type) => new(StoredType.OpaqueName, new StoredType(NameOf(type)));

    /// <summary>Returns the type of a state, and adds all classes within it.</summary>
    /// <remarks>After a cancellation, the next call adds the remaining classes.</remarks>
    public StoredType Read(Type root, CancellationToken cancellationToken = default)
    {
        var type = TypeOf(root);
        while (_waiting.Count > 0)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var next = _waiting.Dequeue();
            _origin = next.Origin;
            set.TryAdd(Describe(next.Class, next.Type));
            _origin = null;
        }

        return type;
    }

    /// <summary>Like <see cref="Read"/>, for events of the type <c>object</c> whose classes are known.</summary>
    public StoredType ReadEvents(Type view, IEnumerable<Type> events, CancellationToken cancellationToken)
    {
        var type = new StoredType($"events-of-{NameOf(view)}");
        var stored = events.SelectMany(one => SubclassesOf(one).Prepend(one)).Where(one => !one.IsAbstract).Distinct();
        set.TryAdd(new(format, TypeKind.Abstract, type) { Subclasses = [.. stored.Select(one => Read(one, cancellationToken))] });
        return type;
    }

    protected StoredType TypeOf(Type type)
    {
        if (!_types.TryGetValue(type, out var known))
            _types[type] = known = Create(type);
        return known;
    }

    /// <summary>Returns a type as it is without a converter.</summary>
    /// <param name="argumentOf">Returns the type of the items of an array, or of the type argument with an index.</param>
    protected StoredType Compose(Type type, Func<Type, int, StoredType> argumentOf)
    {
        if (type == typeof(byte[]))
            return new(FrameworkTypes.Bytes);
        var arguments = (type.IsArray ? [type.GetElementType()!] : type.GenericTypeArguments).Select(argumentOf).ToArray();
        if (type.IsArray)
            return new(type.IsSZArray ? StoredType.ArrayName : $"Array{type.GetArrayRank()}", arguments);
        var composed = new StoredType(NameOf(type), arguments);
        if (composed.Depth > StoredType.MaxDepth)
            return Opaque(type);
        if (!IsDescribed(type) || set.Find(format, composed) is not null)
            return composed;
        var origin = type.IsGenericType ? new Origin(type.GetGenericTypeDefinition(), _origin) : null;
        if (origin?.CountNested() > MaxNestedInstances)
            return Opaque(type);
        _waiting.Enqueue((type, composed, origin));
        return composed;
    }

    /// <summary>Returns a type that is not nullable: opaque, or from <see cref="Compose"/>.</summary>
    protected abstract StoredType CreateBare(Type type);

    /// <summary>Adds the members of a class or a struct.</summary>
    protected abstract void AddMembers(Type type, TypeContract contract);

    protected virtual IEnumerable<Type> SubclassesOf(Type type) => classes.SubclassesOf(type);

    private static bool IsDescribed(Type type) => type.IsEnum || StoredMembers.IsOfApplication(type);

    private static string NameOf(Type type) => IsDescribed(type) && !type.IsGenericParameter && !type.IsArray
        ? StoredType.Escape((type.IsGenericType ? type.GetGenericTypeDefinition() : type).FullName!)
        : FrameworkTypes.NameOf(type);

    private static TypeKind KindOf(Type type) => type switch
    {
        { IsEnum: true } => TypeKind.Enum,
        { IsAbstract: true } => TypeKind.Abstract,
        { IsValueType: true } => TypeKind.Struct,
        _ => TypeKind.Class,
    };

    private StoredType Create(Type type)
    {
        if (Nullable.GetUnderlyingType(type) is { } bare)
            return new(StoredType.NullableName, TypeOf(bare));

        // A reference to a grain or to a stream stores an address, and nothing of its type arguments.
        var isReference = type.IsAssignableTo(typeof(IAddressable))
            || (type is { IsAbstract: true, Namespace: "Orleans.Streams" } && !StoredMembers.IsOfApplication(type));
        if (isReference || type.ContainsGenericParameters || _types.Count >= MaxTypes)
            return Opaque(type);
        try
        {
            return CreateBare(type);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The serializer refuses the class. The first write reports that.
            return Opaque(type);
        }
    }

    private TypeContract Describe(Type type, StoredType name)
    {
        try
        {
            var contract = new TypeContract(format, KindOf(type), name) { DeclaredNames = type.IsEnum ? [] : MemberNames.DeclaredIn(type) };
            contract.IsChangedByCopy = StoredClass.ChangesByCopy(type);
            contract.Aliases.AddRange(type.GetCustomAttributes<AliasAttribute>(inherit: false).Select(one => one.Alias));
            if (type.IsEnum)
                AddValues(type, contract);
            else if (!type.IsAbstract)
                AddMembers(type, contract);
            if (format != StateContract.Binary)
                contract.FormerNames.AddRange(classes.FormerNamesOf(type).Select(StoredType.Escape));
            if (!type.IsSealed)
                contract.Subclasses.AddRange(SubclassesOf(type).Select(TypeOf));
            return contract;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // For example, the assembly of an attribute is missing.
            return new(format, TypeKind.Opaque, name);
        }
    }

    private void AddValues(Type type, TypeContract contract)
    {
        contract.Numbers = new(FrameworkTypes.NameOf(Enum.GetUnderlyingType(type)));
        if (type.IsDefined(typeof(FlagsAttribute), inherit: false))
            contract.Marks.Add(ContractMarks.Flags);
        foreach (var field in type.GetFields(BindingFlags.Public | BindingFlags.Static))
        {
            var value = field.GetRawConstantValue();
            var number = value is ulong large ? unchecked((long)large) : Convert.ToInt64(value, CultureInfo.InvariantCulture);
            var renamed = format == StateContract.Binary ? null : field.GetCustomAttribute<EnumMemberAttribute>()?.Value;
            contract.Values.Add(new(field.Name, number, string.IsNullOrEmpty(renamed) ? field.Name : renamed));
        }
    }

    /// <summary>An instance of a generic class, and the instance whose member has led to it.</summary>
    private sealed class Origin(Type definition, Origin? parent)
    {
        private readonly Type _definition = definition;
        private readonly Origin? _parent = parent;
        private int _nested;

        /// <summary>Counts this instance for the outermost instance of its class, and returns that count.</summary>
        public int CountNested()
        {
            var outermost = this;
            for (var outer = _parent; outer is not null; outer = outer._parent)
            {
                if (outer._definition == _definition)
                    outermost = outer;
            }

            return outermost._nested++;
        }
    }
}

/// <summary>Describes what Orleans' generated binary serializers store.</summary>
internal sealed class BinaryContractReader(ContractSet set, KnownClasses classes)
    : ContractReader(StateContract.Binary, set, classes)
{
    protected override StoredType CreateBare(Type type)
    {
        var isOwnClass = type is { IsEnum: false, IsAbstract: false, IsArray: false } && StoredMembers.IsOfApplication(type);
        var hasIds = !isOwnClass
            || type.GetCustomAttribute<GenerateSerializerAttribute>(inherit: false)?.GenerateFieldIds == GenerateFieldIds.None;
        return hasIds ? Compose(type, (argument, _) => TypeOf(argument)) : Opaque(type);
    }

    protected override void AddMembers(Type type, TypeContract contract)
    {
        var stored = StoredMembers.Of(type)!;
        contract.Sections = stored.Sections;
        if (type.IsClass && type.GetConstructor(Type.EmptyTypes) is null)
            contract.Marks.Add(ContractMarks.NoInitializers);
        contract.SkippedInitializers = new(() => SkippedInitializers.In(type, Classes));

        // A class such as "Cart : List<Item>" has the items in its first section.
        var parent = type.BaseType;
        while (parent is not null && StoredMembers.IsOfApplication(parent))
            parent = parent.BaseType;
        if (parent is { IsGenericType: true })
            contract.Members.Add(new("base", TypeOf(parent)));
        foreach (var member in stored.All)
        {
            var name = MemberNames.Plain(member.Member.Name) is { Length: > 0 } plain ? plain : member.Member.Name;
            contract.Members.Add(new MemberContract(name, TypeOf(member.Type), (member.Section, member.Id))
            {
                HasId = member.HasId,
                IsObsolete = MemberNames.IsObsolete(member.Member),
            }.WithMarksOf(member.Member));
        }
    }
}
