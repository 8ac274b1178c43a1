using CsCheck;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>JSON that is too deep to read is refused, even without the checks of a write.</summary>
public sealed class JsonDepthTests
{
    [Theory, InlineData(64), InlineData(200)]
    public void JSON_is_refused_beyond_the_depth_of_its_settings(int limit)
    {
        var options = new OrleansJsonSerializerOptions { JsonSerializerSettings = { MaxDepth = limit } };
        var json = new JsonGrainStorageSerializer(new(Options.Create(options)));
        var writer = new ProviderValues(json);

        writer.Write(Chain(limit, ""), "It");

        Assert.Throws<ArgumentException>(() => writer.Write(Chain(limit + 1, ""), "It"));
    }

    [Fact]
    public void Brackets_and_quotes_in_texts_do_not_count_as_levels() => Gen.Select(Gen.Int[60, 68], Gen.String["{}[]\\\"a"]).Sample(
        (levels, text) => JsonWatch.IsDeep(new BinaryData(JsonConvert.SerializeObject(Chain(levels, text)))) == levels > 64);

    private static Link? Chain(int levels, string text) => levels == 0 ? null : new(text, Chain(levels - 1, text));

    internal sealed record Link(string Text, Link? Next);
}
