using System.Net;
using CsCheck;

namespace Orleans.Replication.Raft.Tests.Log;

public sealed class ConfigurationFormatTests
{
    private static readonly ConfigurationFormat Format = new("stock", EndPointText.Format, EndPointText.Parse);

    private static readonly GroupConfiguration Some = new(
    [
        new("first", new DnsEndPoint("host-1", 4001), RaftMemberRole.Voter),
        new("second", IPEndPoint.Parse("[fe80::1]:4002"), RaftMemberRole.Learner),
    ]);

    [Fact]
    public void A_configuration_can_be_encoded_and_decoded() => Assert.Equal(Some.Members, Format.Decode(Format.Encode(Some)).Members);

    /// <summary>These bytes are stored in logs. They may change only with a new format version.</summary>
    [Fact]
    public void The_format_of_version_1_does_not_change() => Assert.Equal(
        "C0010573746F636B02010566697273740F646E7320686F73742D313A3430303100067365636F6E64116970205B666538303A3A315D3A34303032",
        Convert.ToHexString(Format.Encode(Some)));

    [Fact]
    public void Software_without_support_for_configurations_refuses_the_entry()
    {
        var entry = Format.Encode(Some);
        Assert.True(ConfigurationFormat.IsConfiguration(entry));
        Assert.False(ConfigurationFormat.IsConfiguration([EntryFormat.Version, 0]));
        Assert.Throws<LogFormatException>(() =>
        {
            var cursor = new SpanCursor(entry);
            EntryFormat.ReadHeader(ref cursor, "stock"u8);
        });
    }

    [Fact]
    public void Random_bytes_are_a_valid_configuration_or_cause_a_LogFormatException() => Gen.Byte.Array[0, 60].Sample(bytes =>
    {
        byte[] entry = [0xC0, 1, 5, .. "stock"u8, .. bytes];
        try
        {
            return Format.Decode(entry).Voters.Count > 0;
        }
        catch (LogFormatException)
        {
            return true;
        }
    });

    [Theory]
    [InlineData("another group")]
    [InlineData("another version")]
    public void A_configuration_of_another_group_or_version_is_refused(string what)
    {
        var entry = Format.Encode(Some);
        entry[what == "another version" ? 1 : 3]++;
        Assert.Throws<LogFormatException>(() => Format.Decode(entry));
    }
}
