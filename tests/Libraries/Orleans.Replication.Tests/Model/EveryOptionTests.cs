using System.Collections;
using System.Globalization;
using System.Reflection;
using CsCheck;
using Microsoft.Extensions.Configuration;
using Orleans.Replication.Model;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Model;

/// <summary>
/// Walks all options by reflection, so that a new option is covered, and one with a new type fails here. The tests of the
/// journaling package include this file, for its options.
/// </summary>
public sealed class EveryOptionTests
{
    private static readonly Option[] All =
    [
        .. Directory.GetFiles(AppContext.BaseDirectory, "Orleans.Replication*.dll").Select(Assembly.LoadFrom)
            .SelectMany(assembly => assembly.GetExportedTypes())
            .Where(type => type.Namespace == "Orleans.Configuration" && type.Name.EndsWith("Options", StringComparison.Ordinal))
            .SelectMany(type => Walk(type, type, "", options => options)),
    ];

    private static readonly Gen<string> Surroundings = Gen.OneOf("_", "_", " _ ", "_\n", "_\r\n", "\t_", "\"_\"", "'_'\r", "\uFEFF_", "_\u00A0");
    private static readonly Gen<string> Name = Gen.Int[1, 999].Select(number => $"silo{number}:4001");

    [Fact]
    [Trait("Takes", "medium")]
    public void Each_value_is_used_as_meant()
    {
        Assert.Contains(All, option => option.Path == ":Limits:MaxConnections");
        Assert.Contains(All, option => option.Path == ":Shards:orders:Count");
        Assert.Contains(All, option => option.Root.Name == "RaftGatewayListOptions");

        // A serializer and a credential of Azure can be set only in code.
        foreach (var option in All.Where(option => option.Type.Name is not (nameof(IGrainStorageSerializer) or "TokenCredential")))
        {
            Gen.Select(Spellings(option), Surroundings).Sample(
                (spelling, around) =>
                {
                    var text = around.Replace("_", spelling.Text, StringComparison.Ordinal);
                    Assert.Equal(SettingBinder.IsExact(option.Property) ? text : spelling.Value, option.Bind(("", text)));
                },
                iter: 15,
                threads: 1,
                print: sample => $"{option}: {sample}");
        }
    }

    [Theory]
    [InlineData("${VALUE}")]
    [InlineData("$(VALUE)")]
    [InlineData("$VALUE")]
    [InlineData("%VALUE%")]
    [InlineData("{{ .Values.value }}")]
    [InlineData("#{Value}#")]
    [InlineData("<your value>")]
    public void A_placeholder_is_refused_or_kept_for_the_checks_of_the_start(string text) => Assert.All(All, option =>
    {
        if (SettingBinder.IsExact(option.Property))
            Assert.Equal((text, true), (option.Bind(("", text)), Placeholders.IsInSecret(text)));
        else
            option.AssertRefused(("", text));
    });

    [Theory]
    [InlineData(null)]
    [InlineData("")]
    public void A_missing_value_is_refused_or_leaves_the_default(string? text) => Assert.All(All, option =>
    {
        object? value = null;
        if (Record.Exception(() => value = option.Bind(("", text))) is { } error)
            Assert.IsType<ReplicationConfigurationException>(error);
        else if (text is null || !SettingBinder.IsExact(option.Property))
            Assert.Equal(option.Property.GetValue(Activator.CreateInstance(option.Property.ReflectedType!)), value);
    });

    [Fact]
    public void A_time_without_a_unit_is_refused() =>
        Assert.All(All.Where(option => option.Type == typeof(TimeSpan)), option => option.AssertRefused(("", "5")));

    [Fact]
    public void Only_a_list_has_items() => Assert.All(All, option =>
    {
        if (option.Type != typeof(IList<string>))
        {
            option.AssertRefused((":0", "1"));
            return;
        }

        Assert.Equal((string[])["a", "b", "c"], option.Bind((":0", " a\r"), (":1", "b,c")));
        option.AssertRefused((":0", "a"), (":1", ""));
        option.AssertRefused((":0:Address", "a"));
        option.AssertRefused(("", "a"), (":0", "b"));
    });

    private static IEnumerable<Option> Walk(Type root, Type type, string path, Func<object, object> owner) =>
        type.GetProperties().Where(property => property.CanWrite).SelectMany(property =>
        {
            var name = $"{path}:{property.Name}";
            return SettingNames.EntriesOf(property.PropertyType) is { } entries
                ? Walk(root, entries, $"{name}:orders", options => ((IDictionary)property.GetValue(owner(options))!)["orders"]!)
                : SettingNames.HasOptions(property.PropertyType)
                    ? Walk(root, property.PropertyType, name, options => property.GetValue(owner(options))!)
                    : [new Option(root, name, property, owner)];
        });

    private static Gen<(string Text, object Value)> Spellings(Option option) => option.Type switch
    {
        var type when type == typeof(string) => Name.Select(name => (name, (object)name)),
        var type when type == typeof(bool) =>
            Gen.OneOf<(string, object)>(("true", true), ("False", false), ("YES", true), ("off", false), ("1", true), ("0", false)),
        var type when type == typeof(double) => Gen.Select(
            Gen.Int[10, 99], Gen.OneOf("0.{0}", "0,{0}", "{0}%"), (number, form) => (Format(form, number), (object)(number / 100.0))),
        var type when type == typeof(TimeSpan) => Gen.Select(
            Gen.Int[1, 59],
            Gen.OneOf(("{0}ms", 1), ("{0}s", 1000), ("{0},0 sec", 1000), ("00:00:{0:00}", 1000), ("{0} min", 60_000), ("{0}:00:00", 3_600_000)),
            (number, form) => (Format(form.Item1, number), (object)TimeSpan.FromMilliseconds(number * form.Item2))),
        var type when type == typeof(int) || type == typeof(long) => Gen.Select(
            Gen.Int[0, 2000],
            option.Property.Name.Contains("Bytes", StringComparison.Ordinal)
                ? Gen.OneOf(("{0}", 1), ("{0}KB", 1 << 10), ("{0} MiB", 1 << 20), ("{0}Mi", 1 << 20))
                : Gen.OneOf(("{0}", 1), ("{0:N0}", 1), ("{0}.0", 1), ("{0}e3", 1000)),
            (number, form) => (Format(form.Item1, number), Convert.ChangeType(number * form.Item2, type, CultureInfo.InvariantCulture))),
        var type when type == typeof(IList<string>) => Gen.Select(
            Name.Array[1, 4], Gen.OneOf(",", ", ", ";", " ", "\r\n"), (names, separator) => (string.Join(separator, names), (object)names)),
        { IsEnum: true } type => Gen.OneOf(Enum.GetValues(type).Cast<object>().Select(value => ($"{value}".ToUpperInvariant(), value)).ToArray()),
        _ => throw new NotSupportedException($"Add the type of {option} to {nameof(SettingBinder)}, and to this test."),
    };

    private static string Format(string form, int number) => string.Format(CultureInfo.InvariantCulture, form, number);

    private sealed record Option(Type Root, string Path, PropertyInfo Property, Func<object, object> Owner)
    {
        public Type Type => Nullable.GetUnderlyingType(Property.PropertyType) ?? Property.PropertyType;

        public object? Bind(params (string Suffix, string? Text)[] settings)
        {
            var configuration = new ConfigurationBuilder()
                .AddInMemoryCollection(settings.Select(setting => KeyValuePair.Create($"Section{Path}{setting.Suffix}", setting.Text))).Build();
            var options = Activator.CreateInstance(Root)!;
            configuration.GetSection("Section").BindKnown(options, configuration: configuration);
            return Property.GetValue(Owner(options));
        }

        public void AssertRefused(params (string Suffix, string? Text)[] settings) =>
            Assert.Contains(Path, Assert.Throws<ReplicationConfigurationException>(() => Bind(settings)).Message, StringComparison.Ordinal);

        public override string ToString() => Root.Name + Path;
    }
}
