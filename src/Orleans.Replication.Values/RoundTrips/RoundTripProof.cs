using System.Collections.Concurrent;
using System.Linq.Expressions;
using Orleans.Replication.Serialization.Classes;
using static System.Linq.Expressions.Expression;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>
/// Shows that a value will come back, without decoding it. The format proves each class once. For each value, compiled code then
/// checks only what depends on that value: its depth, its subclasses, its nulls, and odd texts and times. Thread-safe.
/// </summary>
/// <remarks>False only means that nothing is known, so that the value must be decoded and compared.</remarks>
internal sealed class RoundTripProof(StoredFormat format)
{
    /// <summary>The usual settings of JSON read this many levels. A list takes two of them.</summary>
    public const int MaxJsonDepth = 64;

    private const int MaxDepth = (MaxJsonDepth / 2) - 1;

    private static readonly Expression True = Constant(true);
    private static readonly Func<object, Walk, bool> Unproven = static (_, _) => false;

    /// <summary>These grow only with the classes of the program.</summary>
    private readonly ConcurrentDictionary<Type, Func<object, Walk, bool>> _checks = [];
    private readonly ConcurrentDictionary<(Type Declared, Type Actual), bool> _keptTypes = [];

    /// <param name="bytes">The size of the serialized value. It limits the work if many places share one object.</param>
    public bool Holds<T>(T value, int bytes) => value is not null && Visit(value, typeof(T), new() { Steps = bytes });

    private static Expression Both(Expression one, Expression other) => one == True ? other : other == True ? one : AndAlso(one, other);

    private static bool All<TItem>(IEnumerable<TItem> items, Func<TItem, Walk, bool> check, Walk walk)
    {
        foreach (var item in items)
        {
            if (!check(item, walk))
                return false;
        }

        return true;
    }

    private bool Visit(object value, Type declared, Walk walk)
    {
        var actual = value.GetType();
        if (actual != declared && !KeepsType(declared, actual))
            return false;
        if (walk.Steps-- < 0 || walk.Depth == MaxDepth)
            return false;

        walk.Depth++;
        var holds = _checks.GetOrAdd(actual, static (type, self) => self.Compile(type), this)(value, walk);
        walk.Depth--;
        return holds;
    }

    private bool KeepsType(Type declared, Type actual) =>
        _keptTypes.GetOrAdd((declared, actual), static (types, format) => format.KeepsType(types.Declared, types.Actual), format);

    private Func<object, Walk, bool> Compile(Type type)
    {
        var boxed = Parameter(typeof(object));
        var walk = Parameter(typeof(Walk));
        var value = Convert(boxed, type);
        var body = type.Is(TypeTraits.BuiltIn) ? Check(value, walk) : CheckCollection(value, walk) ?? CheckClass(value, walk);
        return body is null ? Unproven : Lambda<Func<object, Walk, bool>>(body, boxed, walk).Compile();
    }

    /// <summary>Returns the condition under which the value of a member or an item comes back.</summary>
    private Expression Check(Expression value, Expression walk)
    {
        if (Nullable.GetUnderlyingType(value.Type) is not null)
        {
            var inner = Check(Property(value, nameof(Nullable<>.Value)), walk);
            var isKept = Constant(format.KeepsNull(value.Type));
            return Condition(Property(value, nameof(Nullable<>.HasValue)), inner, isKept);
        }

        if (!value.Type.Is(TypeTraits.BuiltIn))
        {
            Func<object, Type, Walk, bool> visit = Visit;
            var holds = Call(Constant(this), visit.Method, Convert(value, typeof(object)), Constant(value.Type, typeof(Type)), walk);
            return value.Type.IsValueType
                ? holds
                : Condition(ReferenceEqual(value, Constant(null)), Constant(format.KeepsNull(value.Type)), holds);
        }

        if (!format.ProveBuiltIn(value.Type))
            return Constant(false);
        var rule = Array.Find(
            typeof(Scalars).GetMethods(), one => one.Name == nameof(Scalars.IsKept) && one.GetParameters()[0].ParameterType == value.Type);
        return rule is null ? True : Call(rule, value);
    }

    private Expression? CheckClass(Expression owner, Expression walk) =>
        format.ProveClass(owner.Type)?.Select(member => CheckMember(owner, member, walk)).Aggregate(True, Both);

    private Expression CheckMember(Expression owner, ProvenMember member, Expression walk)
    {
        var value = MakeMemberAccess(owner, member.Member);
        if (!member.HasInitial)
            return Check(value, walk);
        var replaces = Nullable.GetUnderlyingType(value.Type) is not null ? Property(value, nameof(Nullable<>.HasValue))
            : value.Type.IsValueType ? True
            : TypeEqual(value, value.Type);
        return Both(replaces, Check(value, walk));
    }

    /// <returns>Null for any type but an array, a list, a set and a dictionary.</returns>
    private Expression? CheckCollection(Expression collection, Expression walk)
    {
        var type = collection.Type;
        if (type.IsSZArray || type.Definition == typeof(List<>))
            return CheckItems(collection, type.Parts[0], walk, Check);

        // Other keys may lose their equality, or have no text.
        if (type.Definition == typeof(HashSet<>) && type.Parts[0].Is(TypeTraits.Key))
            return WithComparer(CheckItems(collection, type.Parts[0], walk, Check));
        if (type.Definition == typeof(Dictionary<,>) && type.Parts[0].Is(TypeTraits.Key))
            return WithComparer(CheckItems(collection, typeof(KeyValuePair<,>).MakeGenericType(type.Parts), walk, CheckEntry));
        return null;

        Expression? WithComparer(Expression? items)
        {
            if (items is null || format.KeepsComparers)
                return items;
            var comparer = Convert(Property(collection, nameof(HashSet<>.Comparer)), typeof(object));
            var usual = Property(null, typeof(EqualityComparer<>).MakeGenericType(type.Parts[0]), nameof(EqualityComparer<>.Default));
            return Both(OrElse(ReferenceEqual(comparer, usual), ReferenceEqual(comparer, Constant(StringComparer.Ordinal))), items);
        }
    }

    private Expression? CheckItems(Expression collection, Type itemType, Expression walk, Func<Expression, Expression, Expression> check)
    {
        if (!format.ProveBuiltIn(collection.Type))
            return null;
        var item = Parameter(itemType);
        var itemWalk = Parameter(typeof(Walk));
        var condition = check(item, itemWalk);
        if (condition == True)
            return True;
        Func<IEnumerable<object>, Func<object, Walk, bool>, Walk, bool> all = All;
        var compiled = Lambda(condition, item, itemWalk).Compile();
        return Call(all.Method.GetGenericMethodDefinition().MakeGenericMethod(itemType), collection, Constant(compiled), walk);
    }

    private Expression CheckEntry(Expression entry, Expression walk)
    {
        var key = Property(entry, nameof(KeyValuePair<,>.Key));
        Func<string, bool> isReserved = Scalars.IsReservedKey;
        var isFree = format.ReservesKeys && key.Type == typeof(string) ? Not(Call(isReserved.Method, key)) : True;
        return Both(Both(isFree, Check(key, walk)), Check(Property(entry, nameof(KeyValuePair<,>.Value)), walk));
    }

    /// <summary>The progress in one value.</summary>
    private sealed class Walk
    {
        public int Depth { get; set; }

        /// <summary>The number of objects that may still be visited.</summary>
        public int Steps { get; set; }
    }
}
