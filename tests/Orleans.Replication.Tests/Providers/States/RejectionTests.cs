using CsCheck;
using Orleans.Replication.Groups.States;

namespace Orleans.Replication.Tests.Providers.States;

public sealed class RejectionTests
{
    private sealed class TalkativeException(string message) : Exception(message);

    private sealed class MuteException : Exception
    {
        public override string Message => throw new InvalidOperationException();
    }

    [Fact]
    public void A_rejection_contains_the_exception_type_and_the_message()
    {
        var rejection = Assert.IsType<OperationRejectedException>(Rejection.Decode(Rejection.Encode(new TalkativeException("мало места"))));
        Assert.Equal((typeof(TalkativeException).FullName, "мало места"), (rejection.ErrorType, rejection.Message));
    }

    [Fact]
    public void A_long_message_is_truncated() =>
        Assert.Equal(Rejection.MaxMessageChars, Rejection.Decode(Rejection.Encode(new TalkativeException(new string('x', 1 << 20)))).Message.Length);

    [Fact]
    public void An_exception_whose_message_throws_still_causes_a_rejection() =>
        Assert.Equal(typeof(MuteException).FullName, Assert.IsType<OperationRejectedException>(Rejection.Decode(Rejection.Encode(new MuteException()))).ErrorType);

    [Fact]
    public void Random_bytes_are_decoded_as_a_rejection() => Gen.Byte.Array[0, 40].Sample(bytes => { _ = Rejection.Decode(bytes); });
}
