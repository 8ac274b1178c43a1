using System.Collections;
using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.BinaryClasses.Classes;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>Compares a written value with what another build has read: all values, and which objects are shared.</summary>
/// <param name="edited">The reader's class of the pair.</param>
/// <param name="writer">The members of the writer's class.</param>
/// <param name="reader">The members of the reader's class.</param>
internal sealed class Comparison(Type edited, Member[] writer, Member[] reader)
{
    /// <summary>A <c>float</c> has about 7 digits.</summary>
    private const double Rounding = 1e-6;

    private readonly Dictionary<object, object> _copies = new(ReferenceEqualityComparer.Instance);

    /// <summary>True if a member of the reader has another type than the writer's, and cannot hold its value.</summary>
    public static bool IsBeyond(object? value, Type type) => value switch
    {
        null => type.IsValueType && Nullable.GetUnderlyingType(type) is null,
        IDictionary entries => entries.Values.Cast<object?>().Any(one => IsBeyond(one, type.GenericTypeArguments[^1])),
        IEnumerable items => items.Cast<object?>().Any(one => IsBeyond(one, type.GenericTypeArguments[^1])),
        long number => number != (int)number,
        float or double when type == typeof(decimal) => !(Math.Abs(AsDouble(value)) < (double)decimal.MaxValue),
        double number when type == typeof(float) => Math.Abs(number) > float.MaxValue,
        _ => false,
    };

    /// <returns>The path of the first difference, and both values; null if there is none.</returns>
    public string? Find(object? written, object? read)
    {
        if (written is null || read is null)
            return written == read ? null : Describe(written, read);
        if (written is int or long or Enum or float or double or decimal)
            return AreSameNumber(written, read) ? null : Describe(written, read);
        if (written is string or bool or Guid or DateTime or DateTimeOffset or Uri or Version or Type or byte)
            return written.Equals(read) ? null : Describe(written, read);
        if (IsDefaultArray(written) || IsDefaultArray(read))
            return IsDefaultArray(written) == IsDefaultArray(read) ? null : " is a default array on one side";
        if (!written.GetType().IsValueType && !_copies.TryAdd(written, read))
            return _copies[written] == read ? null : " is no longer shared";
        return written switch
        {
            IDictionary entries => FindInEntries(entries, (IDictionary)read),
            IEnumerable items => FindInItems([.. items.Cast<object?>()], [.. ((IEnumerable)read).Cast<object?>()]),
            ITuple tuple => FindInItems([tuple[0], tuple[1]], [((ITuple)read)[0], ((ITuple)read)[1]]),
            _ => FindInMembers(written, read),
        };
    }

    private static string Describe(object? written, object? read) => $" was '{written ?? "null"}', and is '{read ?? "null"}'";

    private static double AsDouble(object number) => Convert.ToDouble(number, CultureInfo.InvariantCulture);

    private static bool AreSameNumber(object written, object read)
    {
        if (written.GetType() == read.GetType())
            return written.Equals(read);
        if (written is int or long or Enum)
            return Convert.ToInt64(written, CultureInfo.InvariantCulture) == Convert.ToInt64(read, CultureInfo.InvariantCulture);
        var expected = AsDouble(written);
        return expected.Equals(AsDouble(read)) || Math.Abs(expected - AsDouble(read)) <= Math.Abs(expected) * Rounding;
    }

    /// <summary>The default of an <c>ImmutableArray</c> throws when it is enumerated.</summary>
    private static bool IsDefaultArray(object value) =>
        value is ValueType and IEnumerable && value.Equals(Activator.CreateInstance(value.GetType()));

    private static bool IsFound(string? difference) => difference is not null;

    private string? FindInEntries(IDictionary written, IDictionary read) => written.Count != read.Count
        ? $".Count{Describe(written.Count, read.Count)}"
        : written.Keys.Cast<string>().Select(key => Within($"[{key}]", written[key], read[key])).FirstOrDefault(IsFound);

    private string? FindInItems(object?[] written, object?[] read) => written.Length != read.Length
        ? $".Count{Describe(written.Length, read.Length)}"
        : written.Select((item, index) => Within($"[{index}]", item, read[index])).FirstOrDefault(IsFound);

    private string? FindInMembers(object written, object read) =>
        read.GetType() != edited && read.GetType().Name != written.GetType().Name
        ? Describe(written.GetType(), read.GetType())
        : read.GetType().GetProperties()
            .Select(property => Within($".{property.Name}", Expected(written, property), property.GetValue(read)))
            .FirstOrDefault(IsFound);

    /// <summary>A member that the writer lacks has its default.</summary>
    private object? Expected(object written, PropertyInfo property)
    {
        var name = property.ReflectedType == edited ? Member.NameIn(writer, reader, property.Name) : property.Name;
        if (name is not null)
            return written.GetType().GetProperty(name)!.GetValue(written);
        return property.PropertyType.IsValueType ? Activator.CreateInstance(property.PropertyType) : null;
    }

    private string? Within(string step, object? written, object? read) => Find(written, read) is { } found ? step + found : null;
}
