using System.Collections.Immutable;
using Orleans.Replication.Serialization.States;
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

    [Theory]
    [InlineData(typeof(WithSetter), "Count")]
    [InlineData(typeof(WithField), "Count")]
    [InlineData(typeof(WithArray), "Bytes")]
    [InlineData(typeof(WithNested), "Lines.Count")]
    [InlineData(typeof(ImmutableList<WithArray>), "Bytes")]
    [InlineData(typeof(Exposing), "Items")]
    [InlineData(typeof(Unchangeable), null)]
    public void A_type_with_a_member_that_can_change_is_not_shared(Type type, string? member) =>
        Assert.Equal((member, member is null), (Immutability.FindContradiction(type), Immutability.Of(type)));

    [GenerateSerializer, Immutable]
    internal sealed class WithSetter
    {
        [Id(0)]
        public int Count { get; set; }
    }

    [GenerateSerializer, Immutable]
    internal sealed class WithField
    {
        [Id(0)]
        public int Count = 1;
    }

    [GenerateSerializer, Immutable]
    internal sealed class Exposing
    {
        [Id(0)]
        private readonly List<int> _items = [];

        public IList<int> Items => _items;
    }

    [GenerateSerializer, Immutable]
    internal sealed record WithArray(byte[] Bytes);

    [GenerateSerializer, Immutable]
    internal sealed record WithNested([property: Id(0)] IReadOnlyDictionary<string, WithSetter> Lines);

    [GenerateSerializer, Immutable]
    internal sealed record Unchangeable(
        [property: Id(0)] IReadOnlyList<string> Names,
        [property: Id(1), Immutable] byte[] Vouched,
        [property: Id(2)] ReadOnlyMemory<byte> Bytes,
        [property: Id(3)] Unchangeable? Next,
        [property: Id(4)] Uri Address,
        [property: Id(5)] Runtime.GrainId Owner,
        [property: Id(6)] StateReference<WithSetter> Other);
}
