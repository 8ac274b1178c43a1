using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>Keeps untested commands out of the operator's pages. The tests with the trait check that they run each command.</summary>
public sealed partial class ProcedureTests
{
    [Fact]
    public void A_test_follows_each_section_that_has_commands()
    {
        var followed = Directory.EnumerateFiles(Path.Combine(Page.Root, "tests"), "*Tests.cs", SearchOption.AllDirectories)
            .SelectMany(file => Follows().Matches(File.ReadAllText(file))).Select(match => match.Groups[1].Value).ToList();
        var sections = Procedure.Steps.Select(section => section.Key).ToList();

        Assert.NotEmpty(sections);
        Assert.All(sections, section => Assert.True(followed.Contains(section), $"No test runs the commands of {section}."));
        Assert.Empty(followed.Except(sections));
    }

    [GeneratedRegex("""^ *\[Trait\(Procedure\.Trait, "(.+)"\)\]""", RegexOptions.Multiline)]
    private static partial Regex Follows();
}
