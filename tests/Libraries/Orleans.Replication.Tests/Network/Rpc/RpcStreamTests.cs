using System.IO.Pipelines;
using CsCheck;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Tests.Network.Rpc;

/// <summary>The framing of messages.</summary>
public sealed class RpcStreamTests
{
    private const int MaxBytes = 1000;

    private static readonly Gen<JoinRequest> Messages = Gen.String[0, 60].Array[0, 5].Select(addresses => new JoinRequest { Addresses = { addresses } });

    [Fact]
    public void Written_messages_are_read_back() => Messages.Array[0, 10].Sample(messages =>
        ReadAll(RpcStream.Frame(messages)).SequenceEqual(messages));

    [Fact]
    public void Random_bytes_are_messages_or_invalid_data() => Gen.Byte.Array[0, 200].Sample(bytes =>
    {
        try
        {
            ReadAll(bytes);
        }
        catch (InvalidDataException)
        {
            // The only error.
        }
    });

    [Fact]
    public void A_message_above_the_size_limit_is_refused_by_its_length()
    {
        var error = Assert.Throws<InvalidDataException>(() => ReadAll([0xE9, 0x07]));
        Assert.Equal("A message has 1001 bytes; the limit is 1000.", error.Message);
    }

    private static List<JoinRequest> ReadAll(byte[] bytes)
    {
        var messages = new List<JoinRequest>();
        var stream = new RpcStream(new Received(PipeReader.Create(new(bytes))));
        while (stream.ReadAsync<JoinRequest>(MaxBytes, CancellationToken.None).AsTask().GetAwaiter().GetResult() is { } message)
            messages.Add(message);
        return messages;
    }

    private sealed record Received(PipeReader Input) : IDuplexPipe
    {
        public PipeWriter Output => throw new NotSupportedException();
    }
}
