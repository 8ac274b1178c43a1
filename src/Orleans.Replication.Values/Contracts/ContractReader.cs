using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.TextJson;
using Orleans.Runtime;
using JsonSerializerOptions = System.Text.Json.JsonSerializerOptions;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// Describes what one format stores of types, and adds their classes to a set. No constructor and no getter of a
/// stored class runs. But JSON runs resolvers and converters: see <see cref="JsonExtensions"/>.
/// </summary>
internal sealed class ContractReader(string format, TypeModels models, ContractSet set, KnownClasses classes)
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

    public StoredNaming Naming { get; private init; } = StoredNaming.All;

    private bool IsBinary => format == StateContract.Binary;

    public static ContractReader ForBinary(ContractSet set, KnownClasses classes) => new(StateContract.Binary, BinaryModels.Declared, set, classes);

    public static ContractReader ForJson(string format, JsonSerializerSettings settings, ContractSet set, KnownClasses classes) =>
        new(format, new JsonModels(settings, ResolverOf(settings), new MarkedContracts()), set, classes)
        {
            Naming = settings.TypeNameHandling.HasFlag(TypeNameHandling.All) ? StoredNaming.All
                : settings.TypeNameHandling.HasFlag(TypeNameHandling.Objects) ? StoredNaming.Objects
                : StoredNaming.None,
        };

    public static ContractReader ForTextJson(string format, JsonSerializerOptions options, ContractSet set, KnownClasses classes) =>
        new(format, new TextJsonModels(options), set, classes) { Naming = StoredNaming.None };

    /// <summary>True if settings store each class as Orleans' own do. Such providers share the contracts of their classes.</summary>
    public static bool IsUsual(JsonSerializerSettings settings) => settings.TypeNameHandling == TypeNameHandling.All
        && ResolverOf(settings) is null && !JsonSerializer.CreateDefault(settings).Converters.Any(one => one.GetType().IsOfApplication);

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

    /// <summary>Says why no value of a type can be stored; null if no reason is known.</summary>
    public string? FindObstacle(Type type) =>
        type.ContainsGenericParameters ? null : models.FindObstacleIn(type, isSkipped: one => one.IsOfApplication && SubclassesOf(one).Any());

    /// <summary>Like <see cref="Read"/>, for events of the type <c>object</c> whose classes are known.</summary>
    public StoredType ReadEvents(Type view, IEnumerable<Type> events, CancellationToken cancellationToken)
    {
        var type = new StoredType($"events-of-{NameOf(view)}");
        var stored = events.SelectMany(one => SubclassesOf(one).Prepend(one)).Where(one => !one.IsAbstract).Distinct();
        set.TryAdd(new(format, TypeKind.Abstract, type) { Subclasses = [.. stored.Select(one => Read(one, cancellationToken))] });
        return type;
    }

    private static IContractResolver? ResolverOf(JsonSerializerSettings settings) =>
        JsonContracts.OwnOf(settings) ?? JsonContracts.OwnOf(JsonConvert.DefaultSettings?.Invoke());

    private static bool IsDescribed(Type type) => type.IsEnum || type.IsOfApplication;

    private static string NameOf(Type type) =>
        IsDescribed(type) && !type.IsGenericParameter && !type.IsArray ? StoredType.Escape(type.Definition.FullName!) : FrameworkTypes.NameOf(type);

    private static TypeKind KindOf(Type type) => type switch
    {
        { IsEnum: true } => TypeKind.Enum,
        { IsAbstract: true } or { UnionValue: not null } => TypeKind.Abstract,
        { IsValueType: true } => TypeKind.Struct,
        _ => TypeKind.Class,
    };

    private void AddValues(Type type, TypeContract contract)
    {
        contract.Numbers = new(FrameworkTypes.NameOf(Enum.GetUnderlyingType(type)));
        if (type.Has<FlagsAttribute>())
            contract.Marks.Add(ContractMarks.Flags);
        foreach (var (field, number) in EnumValues.Of(type))
        {
            var renamed = models.StoredNameOf(field);
            contract.Values.Add(new(field.Name, number, string.IsNullOrEmpty(renamed) ? field.Name : renamed));
        }
    }

    private IEnumerable<Type> SubclassesOf(Type type) => IsBinary ? classes.SubclassesOf(type)
        : models is TextJsonModels ? models.Of(type).Subclasses?.Select(one => one.Type).Where(one => one != type && !one.IsAbstract) ?? []
        : classes.JsonSubclassesOf(type);

    /// <summary>Returns the types of the values that a union can hold. A case may have subclasses, or be a union itself.</summary>
    private List<Type> CasesOf(Type union)
    {
        List<Type> found = [union];
        for (var at = 0; at < Math.Min(found.Count, MaxNestedInstances); at++)
        {
            var inner = found[at].UnionValue is not null ? found[at].UnionCases : found[at].IsOfApplication ? SubclassesOf(found[at]) : [];
            found.AddRange([.. inner.Except(found)]);
        }

        return found.FindAll(one => one.UnionValue is null && !(one.IsAbstract && one.IsOfApplication));
    }

    private StoredType TypeOf(Type type) => _types.TryGetValue(type, out var known) ? known : _types[type] = Create(type);

    /// <summary>Returns the type of a member, which may have conversions of its own.</summary>
    private StoredType TypeOf(Type type, Conversion conversion, Conversion inner = Conversion.None)
    {
        if (conversion == Conversion.None && inner == Conversion.None)
            return TypeOf(type);
        return Nullable.GetUnderlyingType(type) is { } bare
            ? new(StoredType.NullableName, CreateBare(bare, conversion, inner))
            : CreateBare(type, conversion, inner);
    }

    private StoredType Create(Type type)
    {
        if (Nullable.GetUnderlyingType(type) is { } bare)
            return new(StoredType.NullableName, TypeOf(bare));

        // A reference to a grain or to a stream stores an address, and nothing of its type arguments.
        var isReference = type.IsAssignableTo(typeof(IAddressable))
            || (type is { IsAbstract: true, Namespace: "Orleans.Streams" } && !type.IsOfApplication);
        if (isReference || type.ContainsGenericParameters || _types.Count >= MaxTypes)
            return Opaque(type);
        try
        {
            return CreateBare(type, Conversion.None, Conversion.None);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The serializer refuses the class. The first write reports that.
            return Opaque(type);
        }
    }

    /// <summary>Returns a type that is not nullable.</summary>
    private StoredType CreateBare(Type type, Conversion ofMember, Conversion inner)
    {
        var model = models.Of(type);
        var conversion = ofMember == Conversion.None ? models.ConversionOf(type) : ofMember;
        if (type.IsEnum && conversion == Conversion.Names)
            return ByName(type);
        var isOwnClass = type is { IsEnum: false, IsArray: false, IsOfApplication: true };
        var isKnown = model switch
        {
            ClassModel members => !members.IsIncomplete || type.IsAbstract || type.UnionValue is not null,
            CollectionModel or AbstractModel or InlineUnionModel => true,
            ScalarModel or OpaqueModel => false,
        };
        if (conversion > Conversion.Fixed || (isOwnClass && !isKnown))
            return Opaque(type);
        var hasKeys = model is CollectionModel { HasTextKeys: true } && !isOwnClass;
        return Compose(type, (argument, index) => hasKeys && index == 0 ? KeyOf(argument) : TypeOf(argument, inner));
    }

    /// <summary>A key is a text, which no converter writes. A class decides that text in its own code.</summary>
    private StoredType KeyOf(Type key) => key.IsEnum ? ByName(key) : key.IsOfApplication ? Opaque(key) : TypeOf(key);

    private StoredType ByName(Type type) => new(StoredType.ByNameName, Compose(type, (argument, _) => TypeOf(argument)));

    /// <summary>Returns a type as it is without a converter.</summary>
    /// <param name="argumentOf">Returns the type of the items of an array, or of the type argument with an index.</param>
    private StoredType Compose(Type type, Func<Type, int, StoredType> argumentOf)
    {
        if (type == typeof(byte[]))
            return new(FrameworkTypes.Bytes);
        var arguments = type.Parts.Select(argumentOf).ToArray();
        if (type.IsArray)
            return new(type.IsSZArray ? StoredType.ArrayName : $"Array{type.GetArrayRank()}", arguments);
        var composed = new StoredType(NameOf(type), arguments);
        if (composed.Depth > StoredType.MaxDepth)
            return Opaque(type);
        if (!IsDescribed(type) || set.Find(format, composed) is not null)
            return composed;
        var origin = type.IsGenericType ? new Origin(type.Definition, _origin) : null;
        if (origin?.CountNested() > MaxNestedInstances)
            return Opaque(type);
        _waiting.Enqueue((type, composed, origin));
        return composed;
    }

    private TypeContract Describe(Type type, StoredType name)
    {
        try
        {
            var contract = new TypeContract(format, KindOf(type), name) { DeclaredNames = type.IsEnum ? [] : MemberNames.DeclaredIn(type) };
            contract.IsChangedByCopy = type.IsReplacedToChange;
            contract.IsUnion = type.UnionValue is not null;
            contract.Aliases.AddRange(models is TextJsonModels
                ? models.Of(type).StoredNames
                : type.GetCustomAttributes<AliasAttribute>(inherit: false).Select(one => one.Alias));
            if (type.IsEnum)
                AddValues(type, contract);
            else if (contract.IsUnion)
                AddCases(type, contract);
            else if (!type.IsAbstract && models.Of(type) is ClassModel members)
                AddMembers(members, contract);
            else if (!type.IsAbstract && models.Of(type) is CollectionModel items)
                AddItems(items, contract);
            if (models is JsonModels)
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

    private void AddCases(Type union, TypeContract contract)
    {
        contract.Subclasses.AddRange(CasesOf(union).Select(TypeOf));
        contract.FindsCaseByNames = models.Of(union) is InlineUnionModel { Classifier.Method.DeclaringType.IsOfApplication: false };
        if (models.FindObstacle(union) is { } obstacle)
            contract.Obstacles.Add($"A stored value {obstacle}");
    }

    private void AddItems(CollectionModel model, TypeContract contract)
    {
        if (model.Key is { } key)
            contract.Members.Add(new("(key)", KeyOf(key)));
        if (model.Item is { } item)
            contract.Members.Add(new(model.HasTextKeys ? "(value)" : "(item)", TypeOf(item, model.InnerConversion)));
    }

    private void AddMembers(ClassModel model, TypeContract contract)
    {
        contract.Sections = model.Sections;
        contract.SkippedInitializers = new(() => SkippedInitializers.In(model.Type, classes));
        if (model.SkipsConstructor)
            contract.Marks.Add(ContractMarks.NoInitializers);
        if (model.StoredBase is { } parent)
            contract.Members.Add(new("base", TypeOf(parent)));
        foreach (var member in model.Members.Where(one => one.Key.Name != "" && (one.IsWritten || one.IsRead)))
        {
            var isPlain = member is { IsRead: true, IsConditional: false, Conversion: Conversion.None, InnerConversion: Conversion.None };
            if (isPlain && member is { Declared: { } declared, Type.UnionValue: null } && FindObstacle(member.Type) is { } obstacle
                && !IsFilled(model, member))
                contract.Obstacles.Add($"The member {MemberNames.InSource(declared)} {obstacle}");
            if (!member.IsIdMember)
                contract.Members.Add(Describe(member));
            else if (member.IsRead && !contract.Members.Exists(one => one.Name == member.Key.Name && !one.Type.IsComputed))
                contract.IdMembers.Add(Describe(member));
        }
    }

    /// <summary>True if a reader fills the initial object of a member, and so needs no constructor for it.</summary>
    private bool IsFilled(ClassModel owner, MemberModel member) => member.Type is { IsOfRuntime: false, IsClass: true } && (member.ShowsField
        || (models is JsonModels && SkippedInitializers.In(owner.Type, classes: null).Contains(MemberNames.Loose(member.Name))));

    private MemberContract Describe(MemberModel member)
    {
        var name = member.Key.Name ?? (MemberNames.Plain(member.Declared!.Name) is [_, ..] plain ? plain : member.Declared.Name);
        return new(name, member.IsRead ? TypeOf(member.Type, member.Conversion, member.InnerConversion) : StoredType.Computed, member.Place)
        {
            HasId = member.HasId,
            IsRequired = member.IsRequired,
            IsObsolete = member.IsObsolete,
            IsFilled = member.Declared?.Has<FilledFromAttribute>() == true,
            MayBeNull = member.Declared is { ValueType.IsValueType: false, MayBeNull: true },
        };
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
