using System.Text;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Model;

/// <summary>The refusal of a unique index on its way from a leader through a silo to a client.</summary>
public sealed class DuplicateRefusalTests
{
    [Fact]
    public void The_index_arrives_whatever_the_message_is()
    {
        var onSilo = RaftErrors.Translate(Fail("email: Der Schlüssel ist vergeben.", (int)RefusalCode.Duplicate));
        var onClient = AccessFailures.ToError(RpcFailures.Describe(onSilo, mayHaveChanged: true), new());

        Assert.Equal("email", Assert.IsType<DuplicateKeyException>(onSilo).Index);
        Assert.Equal("email", Assert.IsType<DuplicateKeyException>(onClient).Index);
    }

    private static CommandFailedException Fail(string reason, int code) =>
        CommandFailedException.Of("default", Encoding.UTF8.GetBytes(reason), code);
}
