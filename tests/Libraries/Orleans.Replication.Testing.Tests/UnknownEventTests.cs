using System.Collections.Immutable;
using System.Runtime.Serialization;
using System.Text;
using CsCheck;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Serialization;

namespace Orleans.Replication.Testing.Tests;

/// <summary>A batch has events with a class that the reader lacks: <see cref="Removed"/>.</summary>
public sealed class UnknownEventTests : IDisposable
{
    private readonly ServiceProvider _services =
        new ServiceCollection().AddSerializer().AddLogging().AddSingleton<UnknownEvents>().BuildServiceProvider();

    private Serializer Serializer => _services.GetRequiredService<Serializer>();

    public void Dispose() => _services.Dispose();

    [Fact]
    [Trait("Takes", "medium")]
    public void Readable_events_keep_their_tokens_and_the_objects_that_they_share_with_unreadable_ones() =>
        Gen.Select(Gen.Int[0, 4], Gen.Int[0, 99], Gen.Int[0, 99]).Array[1, 60].Sample(steps =>
        {
            List<(object? Value, bool IsKnown)> made = [.. Leaves().Select(leaf => (leaf, true))];
            foreach (var (kind, left, right) in steps)
            {
                var (one, other) = (made[left % made.Count], made[right % made.Count]);
                made.Add(kind switch
                {
                    0 => (new Removed(one.Value, other.Value as string), false),
                    1 => (new List<Removed> { new(one.Value, null) }, false),
                    2 => one,
                    _ => (new Kept(one.Value, other.Value as string) { Number = left }, one.IsKnown),
                });
            }

            var events = made.TakeLast(steps.Length).Reverse().ToList();
            var batch = Publish([.. events.Select(one => one.Value)]);
            var refusal = UnknownEvents.RefusalIn(Record.Exception(() => batch.GetEvents<object>().FirstOrDefault()));
            Assert.Equal(events.Exists(one => !one.IsKnown), refusal is not null);
            batch.GiveUp(refusal?.Classes ?? []);

            var read = batch.GetEvents<object?>().ToList();
            var expected = events.Index().Where(one => one.Item.IsKnown).ToList();
            Assert.Equal(expected.Select(one => one.Index), read.Select(one => one.Item2.EventIndex));
            Assert.Equal(
                Serializer.SerializeToArray(expected.ConvertAll(one => one.Item.Value)),
                Serializer.SerializeToArray(read.ConvertAll(one => one.Item1)));
        }, iter: 300, threads: 1);

    [Fact]
    public void A_subscriber_of_texts_or_numbers_passes_over_an_unknown_class()
    {
        var batch = Publish(new Removed(null, "shared"), new Kept(new Removed(null, null), null), "shared", 7);

        Assert.Equal("shared", Assert.Single(batch.GetEvents<string>()).Item1);
        Assert.Equal(7, Assert.Single(batch.GetEvents<int>()).Item1);
        var refusal = Assert.Throws<SerializationException>(() => batch.GetEvents<Kept>().ToList());
        Assert.Contains("'event-then'", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_subscriber_of_a_sealed_type_of_the_application_refuses_a_class_that_may_be_its_former_name()
    {
        var batch = Publish(new Removed(null, null));

        Assert.Throws<SerializationException>(() => batch.GetEvents<Kept>().ToList());
        Assert.Throws<SerializationException>(() => batch.GetEvents<Kept[]>().ToList());
        Assert.Throws<SerializationException>(() => batch.GetEvents<(int, Kept)>().ToList());
    }

    private static object?[] Leaves() =>
    [
        null, "text", "other", 1.5m, Guid.Empty, DateTimeOffset.UnixEpoch, new byte[] { 1 }, DayOfWeek.Monday, typeof(Kept),
        new Dictionary<string, int?> { ["text"] = 1, ["other"] = null }, ImmutableList.Create("text"), (1L, "other"),
        GrainId.Create("a", "b"), new Version(1, 2),
    ];

    private EventBatch Publish(params object?[] events)
    {
        var text = Encoding.Latin1.GetString(EventBatch.Encode(StreamId.Create("a", "b"), events, null, Serializer));
        return EventBatch.Decode(
            1, Encoding.Latin1.GetBytes(text.Replace("event-here", "event-then", StringComparison.Ordinal)), Serializer);
    }

    [GenerateSerializer, Alias("event-here")]
    internal sealed record Removed(object? Content, string? Text);

    [GenerateSerializer, Alias("event-kept")]
    internal sealed record Kept(object? Content, string? Text)
    {
        [Id(20)] public int Number { get; init; }
    }
}
