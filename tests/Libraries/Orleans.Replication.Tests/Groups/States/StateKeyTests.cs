using CsCheck;
using Orleans.Replication.Groups.States;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.States;

public sealed class StateKeyTests
{
    private static readonly string[] Names = ["a", "aa", "a/b", "#", "?", "\\", "состояние", "\0", "a\0b"];

    private static readonly Gen<string> Name = Gen.OneOf(Gen.String[1, 20].Where(s => !string.IsNullOrWhiteSpace(s)), Gen.Int[0, Names.Length - 1].Select(i => Names[i]));

    [Fact]
    public void Decoding_returns_the_encoded_key() => Gen.Select(Name, Name, Name).Sample((type, key, state) =>
    {
        var grain = GrainId.Create(type, key);
        var (decoded, name) = StateKey.Decode(StateKey.Encode(grain, state));
        Assert.Equal(grain, decoded);
        Assert.Equal(System.Text.Encoding.UTF8.GetString(System.Text.Encoding.UTF8.GetBytes(state)), name);
    });

    [Fact]
    public void Different_states_have_different_keys() => Gen.Select(Name, Name, Name).Array[2].Sample(pair =>
    {
        var first = StateKey.Encode(GrainId.Create(pair[0].Item1, pair[0].Item2), pair[0].Item3);
        var second = StateKey.Encode(GrainId.Create(pair[1].Item1, pair[1].Item2), pair[1].Item3);
        return first.AsSpan().SequenceEqual(second) == (StateKey.Decode(first) == StateKey.Decode(second));
    });

    [Fact]
    public void Random_bytes_can_be_converted_to_text() => Gen.Byte.Array[0, 40].Sample(bytes => { StateKey.Describe(bytes); });

    [Fact]
    public void Names_that_are_too_long_are_refused() =>
        Assert.ThrowsAny<ArgumentException>(() => StateKey.Encode(GrainId.Create("t", new string('k', 65_536)), "s"));
}
