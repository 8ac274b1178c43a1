using System.Text;
using CsCheck;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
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

    [Theory, InlineData("list"), InlineData("array"), InlineData("dictionary"), InlineData("tuple"), InlineData("tree"), InlineData("token")]
    public void A_value_that_is_too_deep_for_the_stack_is_refused_and_the_next_one_is_written(string kind)
    {
        var writer = new ProviderValues(Contracts());

        // Optimized code can fit all these levels into the usual stack.
        Exception? error = null;
        ReadOnlyMemory<byte> next = default;
        var thread = new Thread(Write, maxStackSize: 1 << 20);
        thread.Start();
        thread.Join();

        Assert.Contains("stack", Assert.IsType<ArgumentException>(error).Message, StringComparison.Ordinal);
        Assert.Equal(Plain().Serialize(Nested(5)).ToString(), Encoding.UTF8.GetString(next.Span));

        void Write()
        {
            error = Record.Exception(() => writer.Write(Nested(100_000), "It"));
            Record.Exception(() => next = writer.Write(Nested(5), "It"));
        }

        List<object?> Nested(int levels) => [Enumerable.Range(0, levels).Aggregate((object?)null, (inner, level) => kind switch
        {
            "list" => new List<object?> { inner },
            "array" => new[] { inner },
            "dictionary" => new Dictionary<string, object?> { ["a"] = inner },
            "tuple" => (level, inner),
            "tree" => new Tree { (Tree?)inner },
            _ => level % 2 == 0 ? new JObject { ["a"] = (JToken?)inner, ["b"] = 1.5 } : new JArray("text", inner!),
        })];
    }

    [Fact]
    public void Brackets_and_quotes_in_texts_do_not_count_as_levels() => Gen.Select(Gen.Int[60, 68], Gen.String["{}[]\\\"a"]).Sample(
        (levels, text) => JsonWatch.IsDeep(new BinaryData(JsonConvert.SerializeObject(Chain(levels, text)))) == levels > 64);

    private static JsonGrainStorageSerializer Plain() => new(new(Options.Create(new OrleansJsonSerializerOptions())));

    private static IGrainStorageSerializer Contracts() =>
        JsonContracts.AddTo(Plain(), new(NullLoggerFactory.Instance), new(NullLoggerFactory.Instance));

    private static Link? Chain(int levels, string text) => levels == 0 ? null : new(text, Chain(levels - 1, text));

    internal sealed class Tree : List<Tree?>;

    internal sealed record Link(string Text, Link? Next);
}
