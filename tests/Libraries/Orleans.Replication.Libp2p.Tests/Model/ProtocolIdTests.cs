using CsCheck;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Model;

public sealed class ProtocolIdTests
{
    [Theory]
    [InlineData("")]
    [InlineData("a\nb")]
    [InlineData("na")]
    [InlineData("ls")]
    [InlineData("/multistream/1.0.0")]
    public void Text_that_is_not_a_valid_protocol_line_is_refused(string text)
    {
        Assert.False(ProtocolId.TryParse(text, null, out _));
        Assert.Throws<FormatException>(() => new ProtocolId(text));
    }

    [Fact] // Not among the rows above, for metadata cannot hold it.
    public void Text_that_cannot_be_encoded_in_UTF8_is_refused() => Assert.False(ProtocolId.TryParse(new string('\ud800', 1), null, out _));

    [Fact]
    public void A_protocol_id_has_at_most_1022_bytes_of_UTF8()
    {
        Assert.True(ProtocolId.TryParse(new string('a', 1_022), null, out _));
        Assert.False(ProtocolId.TryParse(new string('a', 1_023), null, out _));
        Assert.False(ProtocolId.TryParse(new string('é', 512), null, out _));
    }

    [Fact]
    public void Random_bytes_are_refused_or_are_a_protocol_id() => Bytes.Any.Sample(bytes =>
    {
        if (ProtocolId.TryParseUtf8(bytes, out var id))
            Assert.Equal(bytes, System.Text.Encoding.UTF8.GetBytes(id.Value));
    });
}
