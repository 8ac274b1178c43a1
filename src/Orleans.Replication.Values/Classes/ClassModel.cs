using System.Collections.Concurrent;
using System.Reflection;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>How a record names a member: JSON by its name, and the binary format by its place.</summary>
internal readonly record struct MemberKey(string? Name, int Section = 0, uint Id = 0);

/// <summary>A class, a struct or a tuple that is stored with its members.</summary>
/// <param name="findMembers">Runs only when the members are needed.</param>
/// <param name="isFree">True for a key that only a member can have. False if the class may store something else under it.</param>
internal sealed class ClassModel(Type type, Func<IEnumerable<MemberModel>> findMembers, Func<MemberKey, bool> isFree) : TypeModel(type)
{
    private readonly ConcurrentDictionary<MemberModel, object?> _initialValues = new(concurrencyLevel: 1, capacity: 0);

    /// <summary>The members that the serializer writes or reads, in its own order.</summary>
    public MemberModel[] Members => field ??= [.. findMembers()];

    /// <summary>In the binary format, each base class has its own ids, and so have the parameters of a record.</summary>
    public int Sections { get; init; } = 1;

    /// <summary>The generic base class of a library whose items come before the members, as in <c>Cart : List&lt;Item&gt;</c>.</summary>
    public Type? StoredBase { get; init; }

    /// <summary>True if the serializer numbers members by itself. <see cref="Members"/> then lacks these.</summary>
    public bool IsIncomplete { get; init; }

    /// <summary>True if a reader creates an object without a constructor, and so without its initial values.</summary>
    public bool SkipsConstructor { get; init; }

    /// <summary>False if only a constructor with parameters gives a new object its initial values.</summary>
    public bool HasKnownInitialValues => SkipsConstructor || Type.IsValueType || Type.GetConstructor(Type.EmptyTypes) is not null;

    /// <summary>True for a union in the binary format. Orleans derives the id of its only member from a hash.</summary>
    public bool TakesAnyKey { get; init; }

    /// <summary>False if a reader finds a member only by its exact name.</summary>
    public bool IgnoresCase { get; init; } = true;

    /// <summary>True if a record may have the declared name of a member in place of the stored one.</summary>
    public bool ReadsDeclaredNames { get; init; }

    /// <summary>The classes of .NET and of Orleans only lead to the objects within them.</summary>
    public bool IsOfApplication { get; } = type.IsOfApplication;

    /// <summary>True also for a record with setters, because <c>with</c> copies it.</summary>
    public bool IsChangedByCopy { get; } = type.IsReplacedToChange || type.GetMethod("<Clone>$", ReflectionExtensions.Own) is not null;

    private Dictionary<MemberKey, MemberModel> ByKey => field ??= IndexByKey();

    private Dictionary<string, MemberModel> InAnyCase => field ??= ByKey.Select(one => KeyValuePair.Create(one.Key.Name ?? "", one.Value))
        .Concat(Members.Select(member => KeyValuePair.Create(member.Key.Name ?? "", member)))
        .DistinctBy(one => one.Key, StringComparer.OrdinalIgnoreCase).ToDictionary(StringComparer.OrdinalIgnoreCase);

    /// <summary>Returns the member that a reader gives a stored field to; null if the class has none.</summary>
    public MemberModel? Find(MemberKey key) => TakesAnyKey
        ? Members[0]
        : ByKey.GetValueOrDefault(key) ?? (IgnoresCase && key.Name is { } name ? InAnyCase.GetValueOrDefault(name) : null);

    /// <summary>True if a field without a member can only be a member of another build.</summary>
    public bool Keeps(MemberKey key) => IsOfApplication && isFree(key);

    /// <summary>Returns the value of a member in a new object. It runs a constructor without parameters, as each read does.</summary>
    public object? InitialValueOf(MemberModel member) =>
        _initialValues.GetOrAdd(member, static (member, self) => self.FindInitialValue(member), this);

    /// <summary>A parameter has no declaration. It takes only the names that no other member has, in any case.</summary>
    private Dictionary<MemberKey, MemberModel> IndexByKey()
    {
        Dictionary<MemberKey, MemberModel> members = [];
        foreach (var member in Members.Where(member => member.Declared is not null))
            members[member.Key] = member;
        foreach (var member in ReadsDeclaredNames ? members.Values.ToList() : [])
            members.TryAdd(new(member.Name), member);
        return members;
    }

    private object? FindInitialValue(MemberModel member)
    {
        try
        {
            if (Type.GetConstructor(Type.EmptyTypes) is { } constructor)
                return member.ValueIn(constructor.Invoke(null));
            var parameter = Type.GetConstructors().SelectMany(one => one.GetParameters())
                .FirstOrDefault(one => one.HasDefaultValue && member.Name.Equals(one.Name, StringComparison.OrdinalIgnoreCase));
            return parameter?.DefaultValue ?? (member.Type.IsValueType ? Activator.CreateInstance(member.Type) : null);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }
}

/// <summary>One member of a <see cref="ClassModel"/>.</summary>
/// <param name="name">The declared name. In the binary format, a name that a base class has too ends with the section.</param>
/// <param name="declared">Null for a parameter of a constructor, and for a member that a resolver has made up.</param>
internal sealed class MemberModel(string name, MemberKey key, Type type, MemberInfo? declared)
{
    public string Name => name;

    public MemberKey Key => key;

    /// <summary>The key in the binary format.</summary>
    public (int Section, uint Id) Place => (key.Section, key.Id);

    public Type Type => type;

    public MemberInfo? Declared => declared;

    /// <summary>Null if the member has no getter, or if a converter decides what is stored of it.</summary>
    public Func<object, object?>? Getter { get; init; }

    /// <summary>False for a setter or a parameter that only reads a former name.</summary>
    public bool IsWritten { get; init; } = true;

    /// <summary>False for a computed member: a reader neither sets nor fills it.</summary>
    public bool IsRead { get; init; } = true;

    /// <summary>True if the application decides for each object whether the member is written.</summary>
    public bool IsConditional { get; init; }

    /// <summary>True if a reader refuses a record without this member.</summary>
    public bool IsRequired { get; init; }

    /// <summary>False for a parameter of a record that is numbered by its position.</summary>
    public bool HasId { get; init; } = true;

    /// <summary>True if JSON stores the member only because it has an [Id] (<see cref="Json.IdMembers"/>).</summary>
    public bool IsIdMember { get; init; }

    /// <summary>True for a getter with code and without a setter.</summary>
    public bool MayCompute { get; init; }

    /// <summary>False if the member <see cref="MayCompute"/>, and no constructor gets its value.</summary>
    public bool HoldsValue { get; init; } = true;

    /// <summary>True if the member <see cref="MayCompute"/>, but only returns a field.</summary>
    public bool ShowsField { get; init; }

    public Conversion Conversion { get; init; }

    /// <inheritdoc cref="TypeModel.InnerConversion"/>
    public Conversion InnerConversion { get; init; }

    /// <summary>True if the application has marked the member, so that its value may be lost.</summary>
    public bool IsObsolete => declared is not null && MemberNames.IsObsolete(declared);

    public bool IsText => type == typeof(string) || IsGuid;

    public bool IsGuid => type == typeof(Guid) || type == typeof(Guid?);

    /// <summary>True for the member that identifies its object.</summary>
    public bool IsOwnId => name.AsSpan().TrimStart('_').Equals("Id", StringComparison.OrdinalIgnoreCase);

    /// <summary>True also for a member such as <c>ProductId</c>.</summary>
    public bool IsId => IsOwnId || name.EndsWith("Id", StringComparison.Ordinal);

    /// <returns>Null also if the getter throws.</returns>
    public object? ValueIn(object owner)
    {
        try
        {
            return Getter?.Invoke(owner);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }
}
