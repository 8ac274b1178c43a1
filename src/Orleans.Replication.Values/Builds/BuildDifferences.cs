using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization.Session;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>
/// How the types of an operation differ between the caller's build and this one, which leads. Members that only this build
/// has do not count: the caller does not depend on them. Thread-safe.
/// </summary>
internal sealed class BuildDifferences
{
    private readonly TypeLayout[] _caller;
    private readonly int _callerState;
    private readonly OperationTypes _own;
    private readonly SerializerSessionPool _sessions;
    private readonly Func<Type, WireShape> _shapeOf;

    /// <summary>For each type of this build, the members that only the caller's build has.</summary>
    private readonly Dictionary<Type, List<MemberLayout>> _missing = [];

    /// <summary>True if the caller's build has a type that this build lacks.</summary>
    private readonly bool _lacksTypes;

    /// <summary>For a type of this build, the types that its values can contain.</summary>
    private readonly ConcurrentDictionary<Type, HashSet<Type>> _contents = [];
    private readonly Func<Type, HashSet<Type>> _typesIn;

    public BuildDifferences(
        OperationLayout caller, OperationTypes own, SerializerSessionPool sessions, TypeConverter names,
        Func<Type, WireShape> shapeOf,
        Func<Type, HashSet<Type>> typesIn)
    {
        (_caller, _own, _sessions, _shapeOf, _typesIn) = (caller.Types, own, sessions, shapeOf, typesIn);
        _callerState = caller.State;
        HashSet<(int, Type?)> compared = [];

        // Each pair of types is compared once. So a type that is both sent and stored must come first as a sent one.
        foreach (var isSent in (bool[])[true, false])
        {
            foreach (var (index, theirs) in _caller.Index()
                .Where(layout => layout.Item.Name.Length > 0 && layout.Index < caller.Sent == isSent))
            {
                if (Resolve(theirs.Name, names) is not { } type)
                {
                    _lacksTypes = true;
                    continue;
                }

                Compare(index, shapeOf(type), type.Name, isSent, compared);
                if (type.IsEnum)
                    Note(CompareValues(theirs, type), isSent);
            }

            var (root, mine, path) = isSent ? (caller.Result, own.Result, "result") : (caller.State, own.State, "state");
            Compare(root, shapeOf(mine), path, isSent, compared);
        }
    }

    /// <summary>Why one build would misread the operation or its result; null if neither would.</summary>
    public string? Conflict { get; private set; }

    /// <summary>
    /// Another difference that may change values, such as a member of the state with another id; null for none.
    /// </summary>
    public string? Doubt { get; private set; }

    public bool IsEmpty => Conflict is null && Doubt is null && _missing.Count == 0 && !_lacksTypes;

    /// <summary>Returns which value that is in use this build drops when it reads the operation; null for none.</summary>
    public string? FindLossInOperation(ReadOnlyMemory<byte> operation) => FindLoss(typeof(object), new(operation));

    /// <summary>Returns which value that is in use this build drops when it reads a state or an item; null for none.</summary>
    public string? FindLossInState(in ReadOnlySequence<byte> body) => FindLoss(_own.State, body);

    /// <summary>Returns which member of the caller this build has not set in a result; null for none.</summary>
    /// <param name="result">The serialized result.</param>
    /// <param name="isStateWhole">
    /// True if nothing was dropped from the state. Then its objects are complete in a result too.
    /// </param>
    public string? FindGap(ReadOnlyMemory<byte> result, bool isStateWhole) =>
        Find(_own.Result, new(result), (type, _, _) => !isStateWhole || !CanContain(_own.State, type)) is { } unset
            ? $"Its result does not have {unset}."
            : null;

    private bool CanContain(Type outer, Type inner) => _contents.GetOrAdd(outer, _typesIn).Contains(inner);

    private string? FindLoss(Type declared, in ReadOnlySequence<byte> value) =>
        Find(declared, value, IsUsed) is { } lost ? $"It does not have {lost}, and would lose its value." : null;

    private static bool IsUsed(Type _, MemberLayout member, RecordField owner) =>
        owner.Members!.Exists(field => field.Place == member.Place && field.Digest != member.Blank);

    private static string? CompareValues(TypeLayout theirs, Type own)
    {
        var isFlags = own.IsDefined(typeof(FlagsAttribute), inherit: false);
        return EnumValues.FindMoved(NumbersOf(theirs.Members), NumbersOf(LayoutWriter.ValuesOf(own)), isFlags) is { } moved
            ? $"Its {own.Name}.{moved} has another number."
            : null;

        static (string, long)[] NumbersOf(MemberLayout[] values) => [.. values.Select(one => (one.Name, (long)one.Place.Id))];
    }

    /// <summary>Returns null if this build has no such type, or has it without a serializer.</summary>
    private Type? Resolve(string name, TypeConverter names)
    {
        try
        {
            return names.TryParse(name, out var type) && _sessions.CodecProvider.TryGetCodec(type) is not null ? type : null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // Orleans throws for a name that is malformed or not allowed.
            return null;
        }
    }

    private void Note(string? difference, bool isConflict)
    {
        if (isConflict)
            Conflict ??= difference;
        else
            Doubt ??= difference;
    }

    private void Compare(int index, WireShape own, string path, bool isSent, HashSet<(int, Type?)> compared)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var theirs = _caller[index];
        if (theirs.Kind != own.Kind)
        {
            // An object may be read well as an abstract type: a list as IReadOnlyList, for example.
            Note($"Its {path} has another type.", isSent
                && (own.IsScalar || theirs.Kind is not (WireKind.Object or WireKind.Unknown)));
            return;
        }

        if (own.Type is not { } type || !compared.Add((index, type)))
            return;
        var classes = new ClassComparison(theirs.ToShape(_caller), own, HasExactNames: true);
        if (classes.AddedSections != 0 && (isSent || !IsPulledUp(index, classes)))
        {
            Note($"Its {path} has changed between a class and a record, or has other base classes.", isSent);
            return;
        }

        foreach (var fate in classes.Fates())
        {
            var member = Array.Find(theirs.Members, one => one.Place == fate.Place);
            var isKnown = own.Members.TryGetValue(member.Place, out var mine);
            if (member.Name.Length == 0 ? !isKnown || mine.Name is not null : isKnown && mine.Name is null)
            {
                Note($"Its {path} has another type.", isSent);
                return;
            }

            var hasUnusedId = fate is MovedMember { KeepsIds: true, Successor: null, Predecessor: null };
            if (fate is MovedMember)
                Note($"Its {path}.{member.Name} has another id or position.", isSent && !hasUnusedId);
            else if (fate is SamePlace { Reader: var reader })
                Compare(member.Type, reader.Shape, reader.Name is null ? path : $"{path}.{reader.Name}", isSent, compared);
            else if (!member.IsObsolete)
                _missing[type] = [.. _missing.GetValueOrDefault(type) ?? [], member];
        }
    }

    /// <summary>
    /// True if one build has moved all members of the state into a new base class. Nothing follows the state in a record, so
    /// each build reads the other's. That does not hold for a class that is also a member.
    /// </summary>
    private bool IsPulledUp(int index, ClassComparison classes) =>
        index == _callerState && classes.Read.Type == _own.State && classes is { AddedSections: 1 or -1, KeepsPlaces: true }
        && classes.Stored.Members.Count == classes.Read.Members.Count
        && !_caller.Where(type => type.Kind == WireKind.Object).SelectMany(type => type.Members).Any(member => member.Type == index);

    private string? Find(Type declared, in ReadOnlySequence<byte> value, Func<Type, MemberLayout, RecordField, bool> matters) =>
        _missing.Count > 0 || _lacksTypes
            ? Find(WireField.Read(value.Whole(), _sessions), _shapeOf(declared), matters) : null;

    /// <returns>The first missing class, or missing member that matters, in this field or below it.</returns>
    private string? Find(RecordField field, WireShape? shape, Func<Type, MemberLayout, RecordField, bool> matters)
    {
        if (field.Members is null)
            return null;

        // Orleans would read such an object as its declared type.
        if (field.HasUnknownType)
            return "the class of an object";
        shape = field.Type is { } named ? _shapeOf(named) : shape;
        if (shape?.Type is { } type && _missing.TryGetValue(type, out var missing))
        {
            foreach (var member in missing.Where(member => matters(type, member, field)))
                return Describe(type, member);
        }

        // A generic type with a format of its own hides the members of its items.
        if (shape is { Kind: WireKind.Unknown, Type: { IsGenericType: true } opaque } && WireField.ItemOf(shape) is null)
        {
            foreach (var owner in _missing.Where(owner => opaque.Parts.Any(part => CanContain(part, owner.Key))))
                return Describe(owner.Key, owner.Value[0]);
        }

        foreach (var (inner, _, known) in field.MembersWith(shape, _shapeOf))
        {
            // A member that a class lacks was judged above, as a whole.
            var isSkipped = known is null && shape?.Type is { UnionValue: null } declared && declared.Has<GenerateSerializerAttribute>();
            if (!isSkipped && Find(inner, known, matters) is { } found)
                return found;
        }

        return null;

        static string Describe(Type owner, MemberLayout member) => $"the member {owner.Name}.{member.Name}";
    }
}
