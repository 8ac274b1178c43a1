using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Tests.Providers.States;

/// <summary>A wrong <c>ReadLease</c> or <c>MaxAge</c> stops the start, with the remedy.</summary>
public sealed class ReadChoicesTests
{
    [Theory]
    [InlineData("250", null, ReadConsistency.Linearizable, "the ReadLease '250'. Write hours")]
    [InlineData("250ms", null, ReadConsistency.Linearizable, "the ReadLease '250ms'")]
    [InlineData("00:00:02.001", null, ReadConsistency.Linearizable, "to \"00:00:02\"")]
    [InlineData("00:00:00", null, ReadConsistency.Linearizable, "from \"00:00:00.01\"")]
    [InlineData("00:00:01", null, ReadConsistency.Stale, "Remove one of them")]
    [InlineData("00:00:01", "00:00:01", ReadConsistency.Linearizable, "Remove one of them")]
    [InlineData(null, "50", ReadConsistency.Linearizable, "the MaxAge '50'. Write hours")]
    [InlineData(null, "-00:00:01", ReadConsistency.Linearizable, "the MaxAge '-00:00:01'")]
    [InlineData(null, "00:00:01", ReadConsistency.Stale, "MaxAge together with Consistency")]
    public void A_wrong_attribute_is_refused(string? lease, string? age, ReadConsistency consistency, string message)
    {
        var state = new ReplicatedStateAttribute("s") { ReadLease = lease, MaxAge = age, Consistency = consistency };

        var error = Assert.Throws<ReplicationConfigurationException>(
            () => ReadChoices.Check(typeof(object), typeof(IReplicatedState<int>), state));

        Assert.Contains(message, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_start_refuses_a_lease_of_a_collection()
    {
        using var services = new ServiceCollection().BuildServiceProvider();
        var check = new GrainClassCheck(
            Options.Create(new GrainTypeOptions { Classes = { typeof(LeasedDictionary) } }),
            services.GetRequiredService<IServiceProviderIsService>(),
            new Strictness(false, NullLogger.Instance));

        var error = Assert.Throws<ReplicationConfigurationException>(check.ValidateConfiguration);

        Assert.Contains($"'items' of the grain class {typeof(LeasedDictionary)} has a ReadLease, but",
            error.Message, StringComparison.Ordinal);
    }

    /// <summary>Not a grain, so that the silos of other tests do not find it.</summary>
    public sealed record LeasedDictionary(
        [ReplicatedState("items", ReadLease = "00:00:01")] IReplicatedDictionary<int, int> Items);
}
