using Orleans.Journaling;
using Orleans.Replication.Journaling.Tests.Groups;

namespace Orleans.Replication.Journaling.Tests.Storage;

/// <summary>What Orleans says about the metadata of journals and the list of them, sentence by sentence. Each test has journals of its own.</summary>
public abstract class JournalMetadataContract
{
    private readonly string _id = $"shards/{Guid.NewGuid():N}";
    private readonly JournalGroupFixture _group;
    private readonly IJournalStorage _writer;

    private protected JournalMetadataContract(JournalGroupFixture group) => (_group, _writer) = (group, group.Writer.Open(_id));

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_missing_journal_has_no_metadata_and_an_update_does_not_create_it()
    {
        Assert.Null(await ReadAsync());
        Assert.Null(await _writer.UpdateMetadataAsync(Of(("a", "1")), cancellationToken: Token));
        Assert.Null(await ReadAsync());
    }

    [Fact]
    public async Task The_first_properties_of_a_journal_are_those_of_its_creator()
    {
        Assert.True(await _writer.CreateIfNotExistsAsync(Of(("a", "1"), ("б", "два")), Token));
        Assert.False(await _group.Reader.Open(_id).CreateIfNotExistsAsync(Of(("a", "2")), Token));
        Assert.Equal(Of(("a", "1"), ("б", "два")), (await ReadAsync())!.Properties);
        await _writer.AppendAsync(Reading.Bytes("x"), Token);
        Assert.Equal("x", (await Reading.OfAsync(_group.Reader.Open(_id))).Text);
    }

    [Fact]
    public async Task A_journal_that_a_write_has_created_is_not_created_again()
    {
        await _writer.AppendAsync(Reading.Bytes("x"), Token);
        Assert.False(await _group.Reader.Open(_id).CreateIfNotExistsAsync(Of(("a", "1")), Token));
        var metadata = await ReadAsync();
        Assert.Empty(metadata!.Properties);
        Assert.Equal(JournalMember.Format, metadata.FormatKey);
    }

    [Fact]
    public async Task Properties_are_set_and_removed_in_one_update_and_the_format_stays()
    {
        await _writer.AppendAsync(Reading.Bytes("x"), Token);
        await _writer.UpdateMetadataAsync(Of(("a", "1"), ("b", "2")), cancellationToken: Token);
        var updated = await _writer.UpdateMetadataAsync(Of(("a", "3"), ("c", "4")), ["b", "none"], cancellationToken: Token);
        var read = await ReadAsync();
        Assert.Equal(Of(("a", "3"), ("c", "4")), read!.Properties);
        Assert.Equal((JournalMember.Format, updated!.ETag), (read.FormatKey, read.ETag));
        await Assert.ThrowsAsync<ArgumentException>(() => _writer.UpdateMetadataAsync(Of(("a", "5")), ["a"], cancellationToken: Token).AsTask());
    }

    [Fact]
    public async Task An_update_with_an_old_etag_changes_nothing()
    {
        await _writer.CreateIfNotExistsAsync(Of(("a", "1")), Token);
        var first = (await ReadAsync())!.ETag;
        var second = await _writer.UpdateMetadataAsync(Of(("a", "2")), expectedETag: first, cancellationToken: Token);
        Assert.NotNull(second);
        Assert.NotEqual(first, second.ETag);
        foreach (var wrong in new[] { first, "0", "none", "" })
            Assert.Null(await _writer.UpdateMetadataAsync(Of(("a", "3")), expectedETag: wrong, cancellationToken: Token));
        Assert.Equal(Of(("a", "2")), (await ReadAsync())!.Properties);

        await _writer.AppendAsync(Reading.Bytes("x"), Token);
        Assert.Null(await _writer.UpdateMetadataAsync(Of(("a", "3")), expectedETag: second.ETag, cancellationToken: Token));
    }

    [Fact]
    public async Task An_update_without_a_change_returns_the_current_metadata()
    {
        await _writer.CreateIfNotExistsAsync(Of(("a", "1")), Token);
        var before = await ReadAsync();
        Assert.Equal(before!.ETag, (await _writer.UpdateMetadataAsync(Of(("a", "1")), ["none"], before.ETag, Token))!.ETag);
    }

    [Theory]
    [InlineData("")]
    [InlineData(" ")]
    [InlineData("$format")]
    [InlineData("a\0")]
    public async Task Property_names_that_Orleans_cannot_read_are_refused(string name)
    {
        await Assert.ThrowsAnyAsync<ArgumentException>(() => _writer.CreateIfNotExistsAsync(Of((name, "1")), Token).AsTask());
        await _writer.AppendAsync(Reading.Bytes("x"), Token);
        await Assert.ThrowsAnyAsync<ArgumentException>(() => _writer.UpdateMetadataAsync(Of((name, "1")), cancellationToken: Token).AsTask());
        Assert.Equal("x", (await Reading.OfAsync(_group.Reader.Open(_id))).Text);
    }

    [Fact]
    public async Task Each_concurrent_update_returns_its_own_metadata()
    {
        await _writer.CreateIfNotExistsAsync(null, Token);
        var updated = await Task.WhenAll(Enumerable.Range(0, 20).Select(i => _writer.UpdateMetadataAsync(Of(("owner", $"{i}")), cancellationToken: Token).AsTask()));
        Assert.Equal(Enumerable.Range(0, 20).Select(i => $"{i}"), updated.Select(metadata => metadata!.Properties["owner"]));
        Assert.Equal(20, updated.Select(metadata => metadata!.ETag).Distinct().Count());
    }

    [Fact]
    public async Task A_change_of_properties_does_not_conflict_with_a_writer()
    {
        await _writer.AppendAsync(Reading.Bytes("x"), Token);
        await _group.Reader.Open(_id).UpdateMetadataAsync(Of(("a", "1")), cancellationToken: Token);
        await _writer.AppendAsync(Reading.Bytes("y"), Token);
        await _writer.ReplaceAsync(Reading.Bytes("z"), Token);
        Assert.Equal(Of(("a", "1")), (await ReadAsync())!.Properties);
    }

    [Fact]
    public async Task Journals_can_be_listed_by_prefix_and_range_with_or_without_metadata()
    {
        foreach (var name in new[] { "a", "b", "b/1", "c" })
            await _group.Writer.Open($"{_id}/{name}").CreateIfNotExistsAsync(Of(("name", name)), Token);
        await _group.Writer.CreateProvider("others").CreateStorage(new($"{_id}/d")).CreateIfNotExistsAsync(null, Token);

        Assert.Equal(["a", "b", "b/1", "c"], await ListAsync(new() { Prefix = new($"{_id}/") }));
        Assert.Equal(["b", "b/1"], await ListAsync(new() { Prefix = new($"{_id}/b") }));
        Assert.Equal(["b", "b/1"], await ListAsync(new() { MinId = new($"{_id}/b"), MaxId = new($"{_id}/b/1") }));
        Assert.Contains("c", await ListAsync(null));
        await foreach (var entry in _group.Reader.CreateProvider().ListAsync(new() { Prefix = new($"{_id}/"), IncludeMetadata = true }, Token))
            Assert.EndsWith($"/{entry.Metadata!.Properties["name"]}", entry.Id.Value, StringComparison.Ordinal);
    }

    private static Dictionary<string, string> Of(params (string Name, string Value)[] properties) => properties.ToDictionary(p => p.Name, p => p.Value);

    private ValueTask<IJournalMetadata?> ReadAsync() => _group.Reader.Open(_id).GetMetadataAsync(Token);

    private async Task<List<string>> ListAsync(JournalCatalogListOptions? options)
    {
        var names = new List<string>();
        await foreach (var entry in _group.Reader.CreateProvider().ListAsync(options, Token))
        {
            if (entry.Id.Value!.StartsWith(_id, StringComparison.Ordinal))
                names.Add(entry.Id.Value[(_id.Length + 1)..]);
        }

        return names;
    }
}
