using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Model;

/// <summary>What is known to have happened stays the same when the Raft package's errors become this package's.</summary>
public sealed class RaftErrorsTests
{
    [Fact]
    public void An_error_without_a_write_is_translated_to_one_that_guarantees_it() =>
        Assert.Equal("m", Assert.IsType<ReplicationUnavailableException>(RaftErrors.Translate(new GroupUnavailableException("m"))).Message);

    [Fact]
    public void A_busy_error_is_translated_to_a_kind_of_unavailable_error() =>
        Assert.IsAssignableFrom<ReplicationUnavailableException>(Assert.IsType<ReplicationBusyException>(RaftErrors.Translate(new GroupBusyException("m"))));

    [Fact]
    public void An_unknown_outcome_is_translated_to_an_unknown_outcome() =>
        Assert.Equal("m", Assert.IsType<ReplicationOutcomeUnknownException>(RaftErrors.Translate(new OutcomeUnknownException("m"))).Message);

    [Fact]
    public void An_unusable_data_folder_is_translated_to_a_configuration_error() =>
        Assert.Equal("m", Assert.IsType<ReplicationConfigurationException>(RaftErrors.Translate(new RaftStorageException("m"))).Message);
}
