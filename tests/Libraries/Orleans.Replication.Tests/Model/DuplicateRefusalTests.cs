using System.Text;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Model;

/// <summary>The refusal of a unique index on its way from a leader through a silo to a client, each of either release.</summary>
public sealed class DuplicateRefusalTests
{
    /// <summary>Release 0.8.0 sends this text without a code, and takes the index from between it and the next quote.</summary>
    private const string FormerText = "Another state has this key of the unique index '";

    [Fact]
    public void The_index_arrives_whatever_the_message_is()
    {
        var onSilo = RaftErrors.Translate(Fail("email: Der Schlüssel ist vergeben.", (int)RefusalCode.Duplicate));
        var onClient = AccessFailures.ToError(RpcFailures.Describe(onSilo, mayHaveChanged: true), new());

        Assert.Equal("email", Assert.IsType<DuplicateKeyException>(onSilo).Index);
        Assert.Equal("email", Assert.IsType<DuplicateKeyException>(onClient).Index);
    }

    [Fact]
    public void A_former_silo_or_client_finds_its_text()
    {
        var refusal = DuplicateRefusal.Of("email", "Some advice.");
        var failed = Fail(refusal.Reason, refusal.Code);

        Assert.All([failed.Message, RpcFailures.Describe(failed, mayHaveChanged: true).Message], message =>
            Assert.StartsWith("email'", Assert.Single(message.Split(FormerText).Skip(1)), StringComparison.Ordinal));
    }

    [Fact]
    public void The_text_of_a_former_leader_is_enough()
    {
        var failed = Fail($"{FormerText}email'.", code: 0);

        Assert.Equal("email", Assert.IsType<DuplicateKeyException>(RaftErrors.Translate(failed)).Index);
        Assert.Equal("email", PassOnAsFormerSilo(failed).Index);
    }

    [Fact]
    public void A_former_silo_may_pass_the_code_on_without_the_index()
    {
        var refusal = DuplicateRefusal.Of("email", advice: null);

        Assert.Equal("email", PassOnAsFormerSilo(Fail(refusal.Reason, refusal.Code)).Index);
    }

    private static CommandFailedException Fail(string reason, int code) =>
        CommandFailedException.Of("default", Encoding.UTF8.GetBytes(reason), code);

    private static DuplicateKeyException PassOnAsFormerSilo(CommandFailedException failed) => Assert.IsType<DuplicateKeyException>(
        AccessFailures.ToError(new() { Kind = FailureKind.Rejected, Message = failed.Message, Code = failed.Code }, new()));
}
