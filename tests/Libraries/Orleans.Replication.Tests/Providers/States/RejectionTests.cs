using CsCheck;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Tests.Providers.States;

public sealed class RejectionTests
{
    private sealed class TalkativeException(string message) : Exception(message);

    private sealed class MissingException<T> : ArgumentException;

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
    public void The_typed_check_matches_what_a_catch_would()
    {
        var rejection = (OperationRejectedException)Rejection.Decode(Rejection.Encode(new MissingException<List<int>>()));
        Assert.True(rejection.IsCausedBy<MissingException<List<int>>>());
        Assert.True(rejection.IsCausedBy<ArgumentException>());
        Assert.True(rejection.IsCausedBy<Exception>());
        Assert.False(rejection.IsCausedBy<MissingException<List<long>>>());
        Assert.False(rejection.IsCausedBy<ArgumentNullException>());
        Assert.False(new VersionMismatchException(1, 2).IsCausedBy<Exception>());
    }

    [Fact]
    public void The_rejection_of_an_earlier_release_matches_its_exact_type_in_any_assembly_version()
    {
        var name = typeof(MissingException<int>).FullName!.Replace("Version=", "Version=1", StringComparison.Ordinal);
        var rejection = (OperationRejectedException)Rejection.Decode(FieldWriter.Record().Byte(1).Text(name).Text("gone").ToArray());
        Assert.True(rejection.IsCausedBy<MissingException<int>>());
        Assert.True(rejection.IsCausedBy<Exception>());
        Assert.False(rejection.IsCausedBy<MissingException<long>>());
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
