using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>The reference pages are complete.</summary>
public sealed partial class ReferenceTests
{
    private static readonly Type[] PublicTypes =
        [.. new[]
        {
            typeof(IReplicatedState<>), typeof(IReplicationHost), typeof(Configuration.RaftJournalStorageOptions),
            typeof(Configuration.RaftS3BackupOptions), typeof(Configuration.RaftAzureBackupOptions),
        }
            .SelectMany(type => type.Assembly.GetExportedTypes())];

    [Fact]
    public void Every_option_is_in_the_reference_of_options()
    {
        var reference = string.Join('\n', Page.Read("docs/reference/options.md").Lines);

        var missing = PublicTypes.Where(type => type.Name.EndsWith("Options", StringComparison.Ordinal))
            .SelectMany(type => type.GetProperties().Where(property => property.CanWrite)
            .Select(property => (Type: type.Name, property.Name)))
            .Where(option => !reference.Contains($"`{option.Name}`", StringComparison.Ordinal));

        Assert.True(!missing.Any(), $"docs/reference/options.md does not describe {string.Join(", ", missing)}.");
    }

    [Fact]
    public void Every_exception_is_in_the_reference_of_errors()
    {
        var reference = string.Join('\n', Page.Read("docs/reference/errors.md").Lines);

        var missing = PublicTypes.Where(type => type.IsSubclassOf(typeof(Exception)) && !type.IsAbstract && !reference.Contains($"`{type.Name}`", StringComparison.Ordinal));

        Assert.True(!missing.Any(), $"docs/reference/errors.md does not describe {string.Join(", ", missing)}.");
    }

    [Fact]
    public void Every_rule_that_the_code_cites_is_in_the_list_of_safety_rules()
    {
        var rules = string.Join('\n', Page.Read("docs/internals/safety.md").Lines);

        var missing = Directory.EnumerateFiles(Path.Combine(Page.Root, "src"), "*.cs", SearchOption.AllDirectories)
            .SelectMany(file => Citation().Matches(File.ReadAllText(file)).SelectMany(citation => citation.Groups["rule"].Captures.Select(rule => rule.Value)))
            .Distinct()
            .Where(rule => !rules.Contains($"| {rule} |", StringComparison.Ordinal));

        Assert.True(!missing.Any(), $"docs/internals/safety.md has no rule {string.Join(", ", missing)}.");
    }

    [GeneratedRegex(@"SAFETY (?<rule>S?\d+)(, (?<rule>S?\d+))*")]
    private static partial Regex Citation();
}
