using System.Collections;
using System.Collections.Immutable;
using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>Fills the classes of the <see cref="Edits"/> with values that all differ, so that each one can be followed.</summary>
internal sealed class SampleValues
{
    private int _last = 100;

    public static object Create(Type type) => new SampleValues().Fill(type)!;

    /// <summary>Returns all numbers, times and enums within an object. Fields are used, so that no getter hides a loss.</summary>
    public static IEnumerable<Leaf> LeavesOf(object? value, string name = "") => value switch
    {
        null => [],
        Enum one => [new(name, Convert.ToDecimal(one, CultureInfo.InvariantCulture), one)],
        int or long or double or decimal => [new(name, Convert.ToDecimal(value, CultureInfo.InvariantCulture))],
        DateTime time => [new(name, time.Ticks)],
        DateTimeOffset time => [new(name, time.UtcTicks)],
        IDictionary entries => LeavesOf(entries.Keys, name).Concat(LeavesOf(entries.Values, name)),
        IEnumerable items => items.Cast<object?>().SelectMany(item => LeavesOf(item, name)),
        _ => FieldsOf(value.GetType()).SelectMany(field => LeavesOf(field.GetValue(value), MemberNames.Plain(field.Name))),
    };

    private static IEnumerable<FieldInfo> FieldsOf(Type? type) => type?.Assembly == typeof(Edits).Assembly
        ? type.GetFields(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly)
            .Concat(FieldsOf(type.BaseType))
        : [];

    private object? Fill(Type type)
    {
        if (type.IsEnum)
            return Enum.ToObject(type, 1);
        if (type == typeof(DateTime))
            return DateTime.UnixEpoch.AddDays(++_last);
        if (type.IsPrimitive || type == typeof(decimal))
            return Convert.ChangeType(++_last, type, CultureInfo.InvariantCulture);
        if (type == typeof(string))
            return $"{++_last}";
        if (type.IsAssignableTo(typeof(IEnumerable)))
            return FillCollection(type);
        if (type.UnionValue is not null)
            return Activator.CreateInstance(type, Fill(type.UnionCases.First()));
        if (type.IsAbstract)
        {
            return type.DeclaringType!.GetNestedTypes(BindingFlags.NonPublic).Where(one => !one.IsAbstract && one.IsAssignableTo(type))
                .OrderBy(one => one.Name, StringComparer.Ordinal).Select(Fill).FirstOrDefault();
        }

        var value = RuntimeHelpers.GetUninitializedObject(type);
        foreach (var field in FieldsOf(type))
            field.SetValue(value, Fill(Nullable.GetUnderlyingType(field.FieldType) ?? field.FieldType));
        return value;
    }

    private object? FillCollection(Type type)
    {
        if (type == typeof(ImmutableDictionary<int, int>))
            return ImmutableDictionary<int, int>.Empty.Add(++_last, ++_last);
        var parts = Array.ConvertAll(type.GenericTypeArguments, Fill);
        if (parts is [{ } key, var value])
        {
            var entries = (IDictionary)Activator.CreateInstance(type)!;
            entries.Add(key, value);
            return entries;
        }

        var items = Array.CreateInstance(type.GenericTypeArguments[0], 1);
        items.SetValue(parts[0], 0);
        return type.GetField(nameof(ImmutableList<>.Empty))?.GetValue(null) is { } empty
            ? type.GetMethod(nameof(ImmutableList<>.Add))!.Invoke(empty, parts)
            : Activator.CreateInstance(type, [items]);
    }

    /// <param name="Member">The member that holds the value.</param>
    /// <param name="Enum">Null unless the value is an enum.</param>
    internal sealed record Leaf(string Member, decimal Number, Enum? Enum = null)
    {
        /// <summary>What the value means to the application: the name of an enum's value, or of the member.</summary>
        public string Meaning => MemberNames.Loose(Enum?.ToString() ?? Member);
    }
}
