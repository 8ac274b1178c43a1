using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>Opens the data that <see cref="Members"/> describes.</summary>
[Trait("Takes", "medium")]
public sealed class StoredMembersTests
{
    private const string FirstRelease = "b67f65f";

    private readonly int[] _ports = FreePorts.Take(Parcels.PortCount);

    public static TheoryData<string> Releases => [.. ReleaseData.Formats.Keys.SkipWhile(release => release != FirstRelease)];

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task A_cursor_of_the_release_gets_the_later_saves_and_deletions(string release)
    {
        using var stored = new ReleaseData(release);
        var cursor = await File.ReadAllTextAsync(stored[Members.CursorFile], TestContext.Current.CancellationToken);

        await Members.CreateSilo(stored[Members.Folder], _ports, Members.AddBuildWithCredit).RunAsync(async services =>
        {
            var pages = await Members.ReadFeedAsync(services, cursor);

            Assert.DoesNotContain(pages, page => page.StartsOver);
            var keys = pages.SelectMany(page => page.Changes).ToLookup(change => change.IsDeleted, change => $"{change.Grain.Key}");
            Assert.Equal(Members.Deleted, keys[true].Order(StringComparer.Ordinal));
            Assert.Equal(Members.Stayed, keys[false].Order(StringComparer.Ordinal));
        });
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_kept_members_and_the_empty_sets_outlast_a_further_save(string release)
    {
        using var stored = new ReleaseData(release);

        await Members.CreateSilo(stored[Members.Folder], _ports, Members.AddBuildWithoutCredit).RunAsync(services => services.Member("bob").Visit());

        await Members.CreateSilo(stored[Members.Folder], _ports, Members.AddBuildWithCredit).RunAsync(async services =>
        {
            Member[] read = [.. await services.Member("ann").Read(), .. await services.Member("bob").Read()];
            Assert.Equal([2, 2, 3, 3], read.Select(one => one.Visits));
            Assert.All(read, one => Assert.Equal((Members.Credit, 0), (one.Credit, one.Rights.Count)));
        });
    }
}
