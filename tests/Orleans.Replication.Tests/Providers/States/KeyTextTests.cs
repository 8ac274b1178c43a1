namespace Orleans.Replication.Tests.Providers.States;

/// <summary>The tool knows the keys of an index only by the name of their codec.</summary>
public sealed class KeyTextTests
{
    [Fact]
    public void Texts_give_the_bytes_of_the_typed_key()
    {
        Check(-5, "-5");
        Check(1.5, "1.5");
        Check(new DateTimeOffset(2030, 1, 31, 13, 0, 0, TimeSpan.FromHours(1)), "2030-01-31T12:00:00");
        Check((new Descending<(string, Descending<bool>)>(("a b", new(true))), new DateOnly(2030, 1, 31)), "a b", "true", "2030-01-31");

        static void Check<TKey>(TKey key, params string[] parts) =>
            Assert.Equal(KeyCodec.Encode(key), KeyCodec.Parse(KeyCodec.Of<TKey>().Name, parts));
    }

    [Theory]
    [InlineData("integer", false, "1.5")]
    [InlineData("double", false, "1,5")]
    [InlineData("integer", true, "1")]
    [InlineData("string", false, "a", "b")]
    public void A_text_that_does_not_fit_is_refused(string codec, bool isPrefix, params string[] parts) =>
        Assert.Throws<ArgumentException>(() => KeyCodec.Parse(codec, parts, isPrefix));
}
