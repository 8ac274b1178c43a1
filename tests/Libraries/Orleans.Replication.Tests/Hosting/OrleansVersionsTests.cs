using Orleans.Replication.Internals;

namespace Orleans.Replication.Tests.Hosting;

public sealed class OrleansVersionsTests
{
    private static readonly TypeLoadException Missing = new("Could not load type 'SiloConnectionOptions'.");

    [Theory]
    [InlineData("11.0.0-preview.1")]
    [InlineData("12.1.0")]
    public void A_later_Orleans_without_a_needed_type_is_refused_with_the_supported_versions(string version)
    {
        var message = Assert.Throws<NotSupportedException>(() => OrleansVersions.Check(version, () => Missing)).Message;

        string[] parts = [$"Orleans 10, from {InternalParts.TestedOrleans} on", $"has Orleans {version}", Missing.Message];
        Assert.All(parts, part => Assert.Contains(part, message, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("10.99.0")]
    [InlineData("custom")]
    [InlineData(null)]
    public void No_type_is_loaded_for_any_other_version(string? version) =>
        Assert.Null(Record.Exception(() => OrleansVersions.Check(version, () => throw Missing)));

    [Fact]
    public void A_later_Orleans_with_all_needed_types_is_not_refused() => Assert.Null(Record.Exception(
        () => OrleansVersions.Check("11.0.0", () => OrleansVersions.FindMissingType(typeof(OrleansVersions).Module))));
}
