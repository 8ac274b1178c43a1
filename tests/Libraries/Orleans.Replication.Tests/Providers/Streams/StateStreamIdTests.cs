using System.Text;
using CsCheck;
using Orleans.Hosting;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Groups;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>Which stream a state has, and what is on it.</summary>
public sealed class StateStreamIdTests
{
    [Fact]
    public void The_stream_namespace_contains_the_grain_type_and_state_and_the_key_is_that_of_the_grain()
    {
        var id = new StateReference<Basket>(GrainId.Create("stock", "Ада/1"), "basket").GetStreamId();
        Assert.Equal(("stock/basket", "Ада/1"), (id.GetNamespace(), id.GetKeyAsString()));
    }

    [Fact]
    public void Every_state_has_its_own_stream_id_which_converts_back_to_the_state()
    {
        Gen.Select(Gen.String[1, 20], Gen.String[1, 20], Gen.String[1, 20]).Sample((type, key, state) =>
        {
            // Blank text, or such that UTF-8 does not have, cannot be the type, key or name of anything.
            (type, key, state) = (Sound($"t{type}"), Sound($"k{key}"), Sound(state));
            var grain = GrainId.Create(type, key);
            Assert.True(StateStreams.TryGetState(StateStreams.IdOf(grain, state), out var back, out var name));
            Assert.Equal((grain, state), (back, name));
        });

        static string Sound(string text) => Encoding.UTF8.GetString(Encoding.UTF8.GetBytes(text));
    }

    [Theory]
    [InlineData("basket")]
    [InlineData("/basket")]
    [InlineData("stock/")]
    public void Stream_ids_of_other_namespaces_do_not_belong_to_a_state(string ns) => Assert.False(StateStreams.TryGetState(StreamId.Create(ns, "1"), out _, out _));

    [Fact]
    public void The_error_for_a_subscription_with_another_type_contains_the_correct_type()
    {
        var change = new GroupChange { Group = "default", Grain = GrainId.Create("stock", "1"), StateName = "basket", Kind = StateChangeKind.Cleared, Version = 7 };
        var batch = new StateChangeBatch(
            StateStreams.IdOf(change.Grain, change.StateName), change, new(start: null), SiloServices.Provider);
        Assert.Equal(7, batch.SequenceToken.SequenceNumber);
        Assert.Equal(7, Assert.Single(batch.GetEvents<StateChange<Basket>>()).Item1.Version);
        var error = Assert.Throws<ReplicationConfigurationException>(() => batch.GetEvents<Basket>());
        Assert.Contains("Subscribe with GetStream(state), or with the type StateChange<TState>.", error.Message, StringComparison.Ordinal);
    }
}
