using System.Collections;
using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Orleans.Replication.BinaryClasses.Rule;

/// <summary>The oracle: prints what the public getters of a value return, at each depth. It shares no code with the product.</summary>
/// <remarks>
/// A member whose name starts with <c>Any</c> is a clock, or is exempt, and is never printed. A callback changes one that starts with
/// <c>Own</c> on purpose. A method that starts with <c>Peek</c> then returns what that callback must keep.
/// A method that starts with <c>Method</c> returns a field with an [Id] and without a getter.
/// </remarks>
/// <param name="skipped">The starts of the names that are not printed.</param>
internal sealed class Getters(params string[] skipped)
{
    public static Getters All { get; } = new("Any", "Method");

    public static Getters Unchanged { get; } = new("Any", "Method", "Own");

    public static Getters WithMethods { get; } = new("Any");

    public string Print(object? value) => value switch
    {
        null => "null",
        string text => $"'{text}'",
        Enum => $"{value.GetType().Name}.{value}",
        DateTime time => $"{time:O}",
        decimal number => number.ToString("G29", CultureInfo.InvariantCulture),
        JsonElement element => Try(() => $"JSON {element.GetRawText()}"),
        IFormattable or bool => $"{value}",
        IUnion union => $"{union.Value?.GetType().Name} {Print(union.Value)}",
        IEnumerable items => Try(() => PrintItems(items)) + (value.GetType().Namespace is null && !value.GetType().Name.StartsWith('<')
            ? PrintMembers(value, BindingFlags.DeclaredOnly)
            : ""),
        _ => PrintMembers(value, BindingFlags.Default),
    };

    private static string Try(Func<string> print)
    {
        try
        {
            return print();
        }
        catch (Exception error) when (error is TargetInvocationException or InvalidOperationException or NullReferenceException)
        {
            return "throws";
        }
    }

    private string PrintItems(IEnumerable items)
    {
        var name = items.GetType().Name;
        var printed = items.Cast<object?>().Select(Print);
        var hasOrder = name.Contains("Sorted") || !(name.Contains("Set") || name.Contains("Dictionary"));

        // The values have the key "a", so this is the answer of their comparer.
        var findsUpper = (items as IReadOnlySet<string>)?.Contains("A") ?? (items as IDictionary)?.Contains("A");
        return $"[{string.Join(", ", hasOrder ? printed : printed.Order(StringComparer.Ordinal))}]{(findsUpper == true ? " has A" : "")}";
    }

    private string PrintMembers(object value, BindingFlags flags)
    {
        var printed =
            from member in value.GetType().GetMembers(flags | BindingFlags.Instance | BindingFlags.Public)
            where member is FieldInfo or PropertyInfo || Starts(member, "Peek") || Starts(member, "Method")
            where !skipped.Any(start => Starts(member, start))
            orderby member.Name
            select $"{member.Name}: {Try(() => Print(Read(member)))}";
        return $"{value.GetType().Name} {{ {string.Join(", ", printed)} }}";

        static bool Starts(MemberInfo member, string start) => member.Name.StartsWith(start, StringComparison.Ordinal);

        object? Read(MemberInfo member) => member is FieldInfo field
            ? field.GetValue(value)
            : ((member as PropertyInfo)?.GetMethod ?? (MethodInfo)member).Invoke(value, null);
    }
}
