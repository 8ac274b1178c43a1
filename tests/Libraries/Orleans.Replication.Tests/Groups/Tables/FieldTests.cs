using CsCheck;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Tables;

/// <summary>The codec of keys, commands and records.</summary>
public sealed class FieldTests
{
    // A small alphabet makes collisions of a careless encoding likely.
    private static readonly Gen<string> Name = Gen.OneOf('a', '/', '\\', '#', '?', '\0', 'ж').Array[1, 4].Select(chars => new string(chars));

    private static readonly Gen<(string Provider, string Type, string Key, string State)> Names = Gen.Select(Name, Name, Name, Name);

    [Fact]
    public void Written_fields_are_read_back() => Gen.Select(Gen.Byte, Gen.UInt, Gen.Long, Gen.Byte.Array[0, 300], Name, Gen.Int[0, int.MaxValue]).Sample((octet, word, number, bytes, text, count) =>
    {
        var (id, time) = (Guid.NewGuid(), new DateTime(number & 0xFFFF_FFFF_FFFF, DateTimeKind.Utc));
        var written = FieldWriter.Record().Byte(octet).UInt32(word).Int64(number).Bytes(bytes).Text(text).Guid(id).Time(time).Rest(bytes).ToArray();
        var reader = FieldReader.Record(written);
        Assert.Equal((octet, word, number), (reader.Byte(), reader.UInt32(), reader.Int64()));
        Assert.True(reader.Bytes().Span.SequenceEqual(bytes));
        Assert.Equal((text, id, time), (reader.Text(), reader.Guid(), reader.Time()));
        Assert.True(reader.Rest().Span.SequenceEqual(bytes));
        Assert.True(reader.IsEnd);
    });

    [Fact]
    public void Random_bytes_are_fields_or_unreadable() => Gen.Byte.Array[0, 40].Sample(bytes =>
    {
        try
        {
            var reader = FieldReader.Body(bytes);
            while (!reader.IsEnd)
                Assert.InRange(reader.Bytes().Length, 0, bytes.Length);
        }
        catch (UnreadableStateException)
        {
            // As it should be.
        }
    });

    [Theory]
    [InlineData("8000")]
    [InlineData("FFFFFFFF7F")]
    [InlineData("FFFFFFFFFFFFFFFFFF01")]
    [InlineData("0200")]
    public void A_length_has_one_valid_encoding_and_is_not_larger_than_the_remaining_data(string bytes) =>
        Assert.Throws<UnreadableStateException>(() => FieldReader.Key(Convert.FromHexString(bytes)).Span().Length);

    [Fact]
    public void Different_names_give_different_keys() =>
        Gen.Select(Names, Names).Sample(pair => (pair.Item1 == pair.Item2) == Encode(pair.Item1).SequenceEqual(Encode(pair.Item2)));

    [Theory]
    [InlineData("a", "b/c", "a/b", "c")]
    [InlineData("счёт", "один", "счёт/один", "")]
    [InlineData("account", "1#?", "account#", "1?")]
    [InlineData("account", "1\\", "account\\", "1")]
    public void Moving_a_character_from_one_name_to_the_next_gives_another_key(string key1, string state1, string key2, string state2) =>
        Assert.NotEqual(Encode(("p", "t", key1, state1)), Encode(("p", "t", key2, state2)));

    [Fact]
    public void Names_that_just_fit_into_a_key_are_accepted_and_longer_ones_are_refused()
    {
        // The length of the long name takes two bytes more.
        var longest = new string('k', 1 + FieldWriter.MaxKeyBytes - 2 - Encode(("p", "t", "k", "s")).Length);
        Assert.Equal(FieldWriter.MaxKeyBytes, Encode(("p", "t", longest, "s")).Length);
        Assert.Throws<ArgumentException>(() => Encode(("p", "t", longest + "k", "s")));
    }

    private static byte[] Encode((string Provider, string Type, string Key, string State) names) =>
        GrainStorageTable.Key(names.Provider, GrainId.Create(names.Type, names.Key), names.State);
}
