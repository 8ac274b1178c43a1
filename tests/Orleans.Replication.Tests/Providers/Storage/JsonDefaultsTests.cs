using System.Text;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Providers.Storage;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>Orleans' JSON serializer follows <see cref="JsonConvert.DefaultSettings"/>, but not with streams.</summary>
[Collection(nameof(JsonDefaultsTests))]
[CollectionDefinition(nameof(JsonDefaultsTests), DisableParallelization = true)] // Changes the whole process.
public sealed class JsonDefaultsTests : IDisposable
{
    private readonly JsonGrainStorageSerializer _json = new(new(Options.Create(new OrleansJsonSerializerOptions())));

    public JsonDefaultsTests() => JsonConvert.DefaultSettings = () => new()
    {
        ContractResolver = new DefaultContractResolver { NamingStrategy = new SnakeCaseNamingStrategy() },
    };

    public void Dispose() => JsonConvert.DefaultSettings = null;

    [Fact]
    public async Task States_of_any_size_are_written_as_by_other_providers_and_read_back()
    {
        foreach (var length in (int[])[10, 100_000, 100_000, 10])
        {
            var note = new Note { FullText = new string('x', length) };
            var record = await GrainStateSerializer.WriteAsync(_json, note, TestContext.Current.CancellationToken);
            var stored = GrainRecord.Decode(record).State;
            Assert.Equal(note, await ReadAsync(stored));
            Assert.Equal(note, _json.Deserialize<Note>(new BinaryData(stored)));
        }
    }

    [Theory, InlineData(10), InlineData(100_000)]
    public async Task A_state_that_was_stored_without_the_defaults_is_read(int length)
    {
        var note = new Note { FullText = new string('x', length) };
        using var stream = new MemoryStream();
        await _json.SerializeAsync(note, stream, TestContext.Current.CancellationToken);
        Assert.Equal(note, await ReadAsync(stream.ToArray()));
    }

    [Theory, InlineData(true), InlineData(false)]
    public async Task A_state_with_a_byte_order_mark_is_read(bool hasDefaults)
    {
        if (!hasDefaults)
            JsonConvert.DefaultSettings = null;
        var note = new Note { FullText = "x" };
        byte[] stored = [.. Encoding.UTF8.Preamble, .. _json.Serialize(note).ToArray()];
        Assert.Equal(note, await ReadAsync(stored));
    }

    [Theory, InlineData("FullText"), InlineData("full_text")]
    public async Task A_removed_member_does_not_hide_the_others(string name)
    {
        var stored = Encoding.UTF8.GetBytes($$"""{"removed":1,"{{name}}":"x"}""");
        Assert.Equal(new Note { FullText = "x" }, await ReadAsync(stored));
    }

    [Fact]
    public Task An_unreadable_state_does_not_become_an_empty_one() =>
        Assert.ThrowsAnyAsync<JsonException>(() => ReadAsync("""{"full_text":[1]}"""u8.ToArray()).AsTask());

    private ValueTask<Note?> ReadAsync(ReadOnlyMemory<byte> stored) =>
        GrainStateSerializer.ReadAsync<Note>(_json, stored, TestContext.Current.CancellationToken);

    private sealed record Note
    {
        public string FullText { get; set; } = "";
    }
}
