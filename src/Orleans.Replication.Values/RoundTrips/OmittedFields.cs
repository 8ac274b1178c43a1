using System.Collections.Concurrent;
using System.Reflection;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>
/// Finds the data that a binary value would lose. A field is <i>omitted</i> if its class has a generated serializer, and
/// it has neither an <c>[Id]</c> nor <c>[NonSerialized]</c>. That alone is no loss: a constructor or a setter may restore it.
/// </summary>
/// <remarks>These rules compare only fields and items, so no getter of the application runs.</remarks>
internal sealed class OmittedFields : ComparisonRules
{
    /// <summary>A generic class can have members of ever larger types.</summary>
    private const int MaxTypes = 1024;

    private static readonly OmittedFields Rules = new();

    /// <summary>It grows only with the classes of the program.</summary>
    private static readonly ConcurrentDictionary<Type, bool> Declaring = [];

    /// <summary>True if a value has an omitted field: in a declared type, or in a subclass that it holds.</summary>
    /// <param name="namesTypes">False if each object has its declared type. The objects are then not visited.</param>
    /// <param name="limit">Null to visit the whole value.</param>
    public static bool AreIn(object root, bool namesTypes, WorkLimit? limit = null) =>
        AreDeclaredIn(root.GetType()) || (namesTypes && new ValueComparison(Rules, limit).Contains(root, AreDeclaredIn));

    /// <summary>Returns the name of an omitted field with another value in the decoded copy; null if there is none.</summary>
    public static string? FindLost(object root, object copy) => FindAllLost(root, copy, limit: null).Select(NameOf).FirstOrDefault();

    /// <inheritdoc cref="ValueComparison.FindLost"/>
    public static IEnumerable<MemberInfo> FindAllLost(object root, object copy, WorkLimit? limit) =>
        new ValueComparison(Rules, limit).FindLost(root, copy);

    /// <summary>Returns the name in the source. The compiler puts that of a property or a parameter in angle brackets.</summary>
    public static string NameOf(MemberInfo field) => $"{field.DeclaringType}.{field.Name.TrimStart('<').Split('>')[0]}";

    /// <summary>Returns the fields of a class and of its base classes, without those that are marked as caches.</summary>
    public static IEnumerable<FieldInfo> FieldsOf(Type type) => Rules.Of(type).Members.Cast<FieldInfo>();

    protected override ComparedType Describe(Type type)
    {
        if (IsScalar(type))
            return new(type, ComparisonMode.Scalar, []);
        var stored = BinaryModels.ClassOf(type)?.Members.Select(member => member.Declared!.OwnField).ToHashSet();
        var fields = type.Levels.TakeWhile(level => !level.IsRuntimeCollection).SelectMany(level => level.OwnMembers).OfType<FieldInfo>()
            .Where(field => stored?.Contains(field) == true || !field.IsDefined(typeof(NonSerializedAttribute))).ToList();
        return new(type, ComparisonMode.Parts, [.. fields])
        {
            Omitted = [.. fields.Where(field => stored?.Contains(field) == false && !field.DeclaringType!.IsOfRuntime)],
            MayHoldOmitted = stored is not null || !PartsOf(type).All(IsScalar),
        };
    }

    private static bool IsScalar(Type type) => type.Is(TypeTraits.Value) || type.Is(TypeTraits.BuiltIn);

    private static IEnumerable<Type> PartsOf(Type type) => type.Levels.SelectMany(level => level.Parts);

    /// <summary>True if a class has an omitted field, or the declared type of a member at any depth has one.</summary>
    private static bool AreDeclaredIn(Type root) => Declaring.GetOrAdd(root, static root =>
    {
        List<Type> types = [root];
        for (var i = 0; i < Math.Min(types.Count, MaxTypes); i++)
        {
            if (Rules.Of(types[i]).Omitted.Length > 0)
                return true;
            var fields = BinaryModels.ClassOf(types[i]) is null ? [] : FieldsOf(types[i]);
            types.AddRange([.. PartsOf(types[i]).Concat(fields.Select(field => field.FieldType)).Except(types)]);
        }

        return false;
    });
}
