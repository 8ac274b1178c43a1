using System.Reflection;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Internals;
using Orleans.Replication.Raft.Tests.Architecture;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>Holds the list of the internal parts of Orleans and the host (docs/reference/orleans-internals.md).</summary>
public sealed class InternalPartsTests
{
    private static readonly string Manual =
        File.ReadAllText(Path.Combine(PackageLayers.FindRepository(), "docs", "reference", "orleans-internals.md"));

    /// <summary>Returns the parts that are static fields of these types.</summary>
    internal static List<Part> PartsOf(params Type[] owners) => [..
        from owner in owners
        from field in owner.GetFields(BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic)
        where field.FieldType.IsAssignableTo(typeof(Part))
        select (Part)field.GetValue(null)!];

    [Fact]
    public void The_tested_versions_have_each_part() =>
        Assert.Empty(PartsOf(SiloPackage.Types).Where(part => !part.Exists).Select(part => part.Name));

    [Fact]
    public void The_manual_lists_each_part() => Assert.All(
        PartsOf(SiloPackage.Types), part => Assert.Contains($"`{part.Name}`", Manual, StringComparison.Ordinal));

    [Fact]
    public void A_refusal_names_the_missing_part_and_the_version_that_the_tests_run()
    {
        var version = typeof(Grain).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;
        Part[] needed = [new Part<object>("Present", () => 1), new Part<object>("Gone", () => null)];

        var error = Assert.Throws<NotSupportedException>(
            () => new InternalParts(NullLoggerFactory.Instance).Require("It", needed));

        var tested = $"Orleans {string.Join('.', version.Split('.', '+')[..3])} on .NET 11";
        Assert.Contains($"changed: Gone. This process has {tested}", error.Message, StringComparison.Ordinal);
        Assert.Contains($"tested with {tested}", error.Message, StringComparison.Ordinal);
        Assert.Contains($"tested with {tested}", Manual, StringComparison.Ordinal);
    }
}
