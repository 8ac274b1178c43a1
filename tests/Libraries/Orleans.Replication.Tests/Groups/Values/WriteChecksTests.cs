using CsCheck;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;
using Newtonsoft.Json;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>Which writes are decoded without the option that decodes all.</summary>
public sealed class WriteChecksTests
{
    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void A_class_is_due_at_first_then_once_a_second_and_always_after_a_failure()
    {
        var checks = new WriteChecks(decodesAll: false, _time);
        checks.Pass(typeof(int));
        Assert.Equal((false, true), (checks.IsDue(typeof(int)), checks.IsDue(typeof(long))));

        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(checks.IsDue(typeof(int)));

        checks.Fail(typeof(int));
        checks.Pass(typeof(int));
        Assert.True(checks.IsDue(typeof(int)));
    }

    [Theory, InlineData(64), InlineData(200)]
    public void JSON_is_refused_beyond_the_depth_of_its_settings(int limit)
    {
        var options = new OrleansJsonSerializerOptions { JsonSerializerSettings = { MaxDepth = limit } };
        var json = new JsonGrainStorageSerializer(new(Options.Create(options)));
        var writer = new ProviderValues(json, binary: null, new(decodesAll: false, _time));

        writer.Write(Chain(limit, ""), "It");

        Assert.Throws<ArgumentException>(() => writer.Write(Chain(limit + 1, ""), "It"));
    }

    [Fact]
    public void Brackets_and_quotes_in_texts_do_not_count_as_levels() => Gen.Select(Gen.Int[60, 68], Gen.String["{}[]\\\"a"]).Sample(
        (levels, text) => JsonWatch.IsDeep(new BinaryData(JsonConvert.SerializeObject(Chain(levels, text)))) == levels > 64);

    private static Link? Chain(int levels, string text) => levels == 0 ? null : new(text, Chain(levels - 1, text));

    internal sealed record Link(string Text, Link? Next);
}
