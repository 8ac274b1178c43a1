using System.Globalization;
using System.Reflection;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>Describes the values of an enum, and compares those of two builds.</summary>
internal static class EnumValues
{
    public static IEnumerable<(FieldInfo Field, long Number)> Of(Type type) =>
        from field in type.GetFields(BindingFlags.Public | BindingFlags.Static)
        let value = field.GetRawConstantValue()
        select (field, value is ulong large ? unchecked((long)large) : Convert.ToInt64(value, CultureInfo.InvariantCulture));

    /// <summary>
    /// Returns the first name whose number has changed; null if there is none. A value is stored as its number, so an inserted
    /// value changes the meaning of those after it. A name that only stands for others, such as <c>All = Read | Write</c>,
    /// may change its number.
    /// </summary>
    public static string? FindMoved(
        IReadOnlyList<(string Name, long Number)> former, IReadOnlyList<(string Name, long Number)> now, bool isFlags)
    {
        var numbers = former.ToLookup(value => value.Name, value => value.Number);
        var moved = now.Where(value => numbers[value.Name].Any(number => number != value.Number))
            .Select(value => value.Name).ToList();
        return moved.Find(name => !StandsForOthers(name, now) || !StandsForOthers(name, former));

        bool StandsForOthers(string name, IReadOnlyList<(string Name, long Number)> values)
        {
            var number = values.First(one => one.Name == name).Number;
            var unmoved = values.ExceptBy(moved, one => one.Name).Select(one => one.Number);
            return isFlags
                ? unmoved.Where(flags => (flags & ~number) == 0).Aggregate(0L, (all, flags) => all | flags) == number
                : unmoved.Contains(number);
        }
    }
}
