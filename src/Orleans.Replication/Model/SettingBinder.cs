using System.Collections;
using System.Reflection;
using Microsoft.Extensions.Configuration;
using Orleans.Configuration;

namespace Orleans.Replication.Model;

/// <summary>
/// Sets options from a configuration section. Each value is used as meant (<see cref="SettingText"/>), or refused. The binder of
/// .NET does neither: it ignores a list in one text, and reads <c>5</c> as five days and <c>null</c> as 0.
/// </summary>
/// <param name="configuration">The whole configuration, which has the order of the sources; null if it is unknown.</param>
internal sealed class SettingBinder(IConfiguration? configuration)
{
    /// <summary>
    /// True for a text that is never changed here. Proofs hash the exact text of a secret, the data has the exact name of its
    /// cluster, and a data folder may exist under its literal name (<see cref="TypedPath"/>).
    /// </summary>
    public static bool IsExact(PropertyInfo option) => option.IsDefined(typeof(RedactAttribute))
        || option.Name is nameof(RaftReplicationOptions.ClusterId) or nameof(RaftReplicationOptions.DataDirectory);

    /// <param name="section">The section. Its names were checked.</param>
    /// <param name="options">The options to set.</param>
    /// <param name="unused">The names of options that this process does not use.</param>
    /// <exception cref="ReplicationConfigurationException">A value is invalid. The message contains the form to write.</exception>
    public void Bind(IConfigurationSection section, object options, params string[] unused)
    {
        var type = options.GetType();
        var properties = type.GetProperties(BindingFlags.Public | BindingFlags.Instance).Where(option => option.CanWrite).ToList();
        RequireNoText(section, $"Write each option with its name, such as {section.Path}:{properties[0].Name}.");

        // GetChildren also returns the names whose value is null.
        var children = section.GetChildren().ToDictionary(child => child.Key, StringComparer.OrdinalIgnoreCase);

        // Derived classes first, so that LogSegmentBytes wins over its former name.
        foreach (var option in properties.OrderBy(option => option.DeclaringType != type))
        {
            if (!children.TryGetValue(option.Name, out var child) || unused.Contains(option.Name))
                continue;
            var current = option.GetValue(options);
            if (Read(child, option, current) is var value && !ReferenceEquals(value, current))
                option.SetValue(options, value);
        }
    }

    private static bool IsEmpty(string? text) => text is null || SettingText.Clean(text).ToUpperInvariant() is "" or "NULL";

    private static void RequireNoText(IConfigurationSection section, string form)
    {
        // The text is not shown, because it may contain secrets.
        if (!IsEmpty(section.Value) && SettingText.Clean(section.Value!) != "{}")
            throw new ReplicationConfigurationException($"The configuration has one text for '{section.Path}'. {form}");
    }

    private static void RequireNoChildren(IConfigurationSection section)
    {
        if (section.GetChildren().FirstOrDefault() is { } child)
            throw new ReplicationConfigurationException($"The configuration has '{child.Path}', but '{section.Path}' is one value.");
    }

    private static T Parse<T>(IConfigurationSection section, Func<string, T> parse)
    {
        try
        {
            return parse(section.Value ?? "");
        }
        catch (FormatException error)
        {
            var found = section.Value is { } text ? SettingText.Show(text) : "null";
            throw new ReplicationConfigurationException($"The configuration has {found} for '{section.Path}'. {error.Message}", error);
        }
    }

    private static object? ReadValue(IConfigurationSection section, PropertyInfo option)
    {
        RequireNoChildren(section);
        var standard = option.GetValue(Activator.CreateInstance(option.ReflectedType!));
        if (IsExact(option) && (section.Value is not null || standard is null))
            return section.Value;
        if (standard is null && IsEmpty(section.Value))
            return null;

        // Null may mean the default, or none. It is accepted where both are the same.
        if (section.Value is null && option.PropertyType.IsValueType && standard!.Equals(Activator.CreateInstance(option.PropertyType)))
            return standard;
        return Parse(section, text => SettingText.Clean(text).Length == 0
            ? throw new FormatException(FormattableString.Invariant($"Write a value, or remove the name for the default, {standard}."))
            : Convert(text, option, standard));
    }

    private static object Convert(string text, PropertyInfo option, object? standard)
    {
        var type = Nullable.GetUnderlyingType(option.PropertyType) ?? option.PropertyType;
        return type switch
        {
            _ when type == typeof(string) => SettingText.ParseText(text),
            _ when type == typeof(bool) => SettingText.ParseSwitch(text),
            _ when type == typeof(int) => (int)Whole(int.MaxValue),
            _ when type == typeof(long) => Whole(long.MaxValue),
            _ when type == typeof(double) => SettingText.ParseFraction(text),
            _ when type == typeof(TimeSpan) => SettingText.ParseTime(text, isLong: standard is TimeSpan { TotalMinutes: >= 1 }),
            { IsEnum: true } => SettingText.ParseChoice(text, type),
            _ => throw new FormatException(type == typeof(Storage.IGrainStorageSerializer)
                ? "Register the serializer with a key, and write this key as SerializerKey."
                : "Set this option in code."),
        };

        long Whole(long max) => option.Name.Contains("Bytes", StringComparison.Ordinal)
            ? SettingText.ParseSize(text, max, isRate: option.Name.EndsWith("PerSecond", StringComparison.Ordinal))
            : SettingText.ParseWhole(text, max);
    }

    /// <summary>An empty item is refused: it is usually a variable that was not set, and a shorter list is another cluster.</summary>
    private static IReadOnlyList<string> ReadItems(IConfigurationSection section, bool isItem, bool skipsEmpty) => Parse(section, text =>
    {
        var items = SettingText.ParseList(text, atSpaces: !isItem);
        return skipsEmpty ? [.. items.Where(item => item.Length > 0)]
            : items.Count == 0 || items.Contains("") ? throw new FormatException("An item of the list is empty. Write it, or remove it.")
            : items;
    });

    private object? Read(IConfigurationSection section, PropertyInfo option, object? current)
    {
        var type = option.PropertyType;
        if (type == typeof(IList<string>))
            return ReadList(section, (IList<string>?)current ?? []);
        if (SettingNames.EntriesOf(type) is { } entries)
        {
            RequireNoText(section, $"Write the options of each name, such as {section.Path}:NAME:{entries.GetProperties()[0].Name}.");
            var dictionary = (IDictionary)current!;
            foreach (var entry in section.GetChildren())
                Bind(entry, dictionary[entry.Key] ??= Activator.CreateInstance(entries)!);
            return dictionary;
        }

        if (!SettingNames.HasOptions(type))
            return ReadValue(section, option);
        Bind(section, current ??= Activator.CreateInstance(type)!);
        return current;
    }

    private List<string> ReadList(IConfigurationSection section, IList<string> current)
    {
        var children = section.GetChildren().ToList();
        children.ForEach(RequireNoChildren);
        if (IsEmpty(section.Value) || Parse(section, text => SettingText.ParseList(text)).Count == 0)
            return [.. current, .. Items()];

        // With Discovery, Voters decides how many silos are needed. So a missing name does no harm.
        var inText = ReadItems(section, isItem: false, skipsEmpty: section.Key.Equals(
            nameof(RaftReplicationOptions.Discovery), StringComparison.OrdinalIgnoreCase));
        var order = children.Count == 0 ? 1 : SourceOf(section).CompareTo(children.Max(SourceOf));
        if (order > 0 || (order == 0 && inText.SequenceEqual(Items())))
            return [.. inText];
        return order < 0 ? [.. current, .. Items()] : throw new ReplicationConfigurationException(
            $"The configuration has '{section.Path}' both as one text and as items ('{children[0].Path}'). Remove one of them.");

        IEnumerable<string> Items() => children.SelectMany(child => ReadItems(child, isItem: true, skipsEmpty: false));
    }

    /// <summary>The position of the last source that has a value. A later source overrides an earlier one.</summary>
    private int SourceOf(IConfigurationSection section) =>
        (configuration as IConfigurationRoot)?.Providers.ToList().FindLastIndex(source => source.TryGet(section.Path, out _)) ?? 0;
}
