using System.Collections.Immutable;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Providers.Storage;

namespace Orleans.Replication.Tests.Groups.States;

public sealed class ImmutabilityTests
{
    [Theory]
    [InlineData(typeof(Basket), true)]
    [InlineData(typeof(ImmutableSortedDictionary<string, Basket>), true)]
    [InlineData(typeof(VersionedState<long?>), true)]
    [InlineData(typeof(Vault), false)]
    [InlineData(typeof(byte[]), false)]
    [InlineData(typeof(object), false)]
    [InlineData(typeof(List<int>), false)]
    [InlineData(typeof(ImmutableArray<Vault>), false)]
    [InlineData(typeof(VersionedState<Vault>), false)]
    public void Only_types_that_are_immutable_with_their_arguments_are_shared(Type type, bool isShared) =>
        Assert.Equal(isShared, Immutability.Of(type));
}
