namespace Orleans.Replication.Tests.Providers.States;

/// <summary>The tool knows the keys of an index only by the name of their codec.</summary>
public sealed class KeyTextTests
{
    [Fact]
    public void Texts_give_the_bytes_of_the_typed_key()
    {
        Check(-5, "-5");
        Check(1.5, "1.5");
        Check(0.1f, "0.1");
        Check(9.5m, "9.50");
        Check(new DateOnly(2030, 1, 31), "01/31/2030");
        Check(new DateOnly(2030, 3, 3), "03.03.2030");
        Check(((int?)7, (DateOnly?)null), "7", "null");
        Check(new DateTimeOffset(2030, 1, 31, 13, 0, 0, TimeSpan.FromHours(1)), "2030-01-31T12:00:00");
        Check((new Descending<(string, Descending<bool>)>(("a b", new(true))), new DateOnly(2030, 1, 31)), "a b", "true", "2030-01-31");

        static void Check<TKey>(TKey key, params string[] parts) =>
            Assert.Equal(KeyCodec.EncodeWithNulls(key), KeyCodec.Parse(KeyCodec.Of<TKey>().Name, parts));
    }

    [Fact]
    public void The_key_of_a_dictionary_has_no_null_part()
    {
        Assert.Throws<ArgumentNullException>(() => KeyCodec.Encode(("a", (string?)null)));
        Assert.Throws<ArgumentNullException>(() => KeyCodec.Encode(((int?)null, 1)));
        Assert.Throws<ArgumentNullException>(() => ItemRange.Only<string?>(null));
    }

    [Fact]
    public void The_stored_bytes_of_nulls_and_decimals_stay()
    {
        Assert.Equal("FFBFBF0001", Convert.ToHexString(KeyCodec.EncodeWithNulls(((string?)null, (int?)null))));
        Assert.Equal("008000000000000007", Convert.ToHexString(KeyCodec.EncodeWithNulls((int?)7)));
        Assert.Equal("800000000000000000000000204FCE5E3E25026110000000", Convert.ToHexString(KeyCodec.Encode(1.0m)));
    }

    [Theory]
    [InlineData("DateOnly", false, "03.04.2026")]
    [InlineData("time?", false, "3/4/2026 12:00")]
    [InlineData("decimal", false, "1,5")]
    [InlineData("float", false, "NaN")]
    [InlineData("integer", false, "1.5")]
    [InlineData("double", false, "1,5")]
    [InlineData("integer", true, "1")]
    [InlineData("string", false, "a", "b")]
    public void A_text_that_does_not_fit_is_refused(string codec, bool isPrefix, params string[] parts) =>
        Assert.Throws<ArgumentException>(() => KeyCodec.Parse(codec, parts, isPrefix));
}
