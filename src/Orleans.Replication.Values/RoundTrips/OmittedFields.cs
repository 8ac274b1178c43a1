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
internal sealed class OmittedFields(bool seeksOmitted) : ComparisonRules
{
    /// <summary>A generic class can have members of ever larger types.</summary>
    private const int MaxTypes = 1024;

    private static readonly OmittedFields Seeking = new(seeksOmitted: true);

    /// <summary>It grows only with the classes of the program.</summary>
    private static readonly ConcurrentDictionary<Type, bool> Declaring = [];

    /// <summary>With these rules, a difference in any field counts, whether a serializer stores it or not.</summary>
    public static OmittedFields AllFields { get; } = new(seeksOmitted: false);

    public override bool SeeksUnstoredFields => seeksOmitted;

    /// <summary>True if a value has an omitted field: in a declared type, or in a subclass that it holds.</summary>
    /// <param name="namesTypes">False if each object has its declared type. The objects are then not visited.</param>
    public static bool AreIn(object root, bool namesTypes) =>
        AreDeclaredIn(root.GetType())
        || (namesTypes && new ValueComparison(Seeking).Search(root, (type, _) => AreDeclaredIn(type) ? type.Name : null) is not null);

    /// <summary>Returns the name of an omitted field with another value in the decoded copy; null if there is none.</summary>
    public static string? FindLost(object root, object copy) =>
        new ValueComparison(Seeking).Find(root, copy)?.Member is { } field ? MemberNames.InSource(field) : null;

    /// <summary>Returns the fields of a class and of its base classes, without those that are marked as caches.</summary>
    public static IEnumerable<FieldInfo> FieldsOf(Type type) => AllFields.Of(type).Members.Cast<FieldInfo>();

    protected override ComparedType Describe(Type type)
    {
        if (IsScalar(type))
            return new(type, ComparisonMode.Scalar, []) { MayHoldUnstored = false };
        var stored = BinaryModels.ClassOf(type)?.Members.Select(member => member.Declared!.OwnField).ToHashSet();
        var fields = type.Levels.TakeWhile(level => !level.IsRuntimeCollection).SelectMany(level => level.OwnMembers).OfType<FieldInfo>()
            .Where(field => stored?.Contains(field) == true || !field.IsDefined(typeof(NonSerializedAttribute))).ToList();
        var omitted = fields.FindAll(field => seeksOmitted && stored?.Contains(field) == false && !field.DeclaringType!.IsOfRuntime);
        return new(type, ComparisonMode.Parts, [.. fields.Except(omitted)])
        {
            Unstored = [.. omitted.Select(field => new UnstoredField(field, Readers: []))],
            MayHoldUnstored = stored is not null || !PartsOf(type).All(IsScalar),
        };
    }

    private static bool IsScalar(Type type) =>
        type.Is(TypeTraits.Value) || type.Is(TypeTraits.BuiltIn) || (type.IsSZArray && type.GetElementType()!.IsPrimitive);

    private static IEnumerable<Type> PartsOf(Type type) => type.Levels.SelectMany(level => level.Parts);

    /// <summary>True if a class has an omitted field, or the declared type of a member at any depth has one.</summary>
    private static bool AreDeclaredIn(Type root) => Declaring.GetOrAdd(root, static root =>
    {
        List<Type> types = [root];
        for (var i = 0; i < Math.Min(types.Count, MaxTypes); i++)
        {
            if (Seeking.Of(types[i]).Unstored.Length > 0)
                return true;
            var fields = BinaryModels.ClassOf(types[i]) is null ? [] : FieldsOf(types[i]);
            types.AddRange([.. PartsOf(types[i]).Concat(fields.Select(field => field.FieldType)).Except(types)]);
        }

        return false;
    });
}
