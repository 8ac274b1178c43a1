using System.Buffers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Serialization.States;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Groups.States;

public sealed class DecodedStatesTests
{
    private static readonly byte[] Key = StateKey.Encode(GrainId.Create("decoded", "1"), "state");

    private static readonly ServiceProvider Services =
        new ServiceCollection().AddSerializer().AddSingleton(typeof(StateSerializer<>)).BuildServiceProvider();

    [Fact]
    public void Readers_share_one_object_only_for_the_same_version_and_bytes_of_an_immutable_state()
    {
        var (texts, lists) = (Services.GetRequiredService<StateSerializer<string>>(), Services.GetRequiredService<StateSerializer<List<int>>>());

        Assert.Same(Read(texts, 5, "first"), Read(texts, 5, "first"));
        Assert.Equal("other", Read(texts, 5, "other"));
        Assert.Equal("older", Read(texts, 4, "older"));
        Assert.Same(Read(texts, 6, "newer"), Read(texts, 6, "newer"));
        Assert.NotSame(Read(lists, 5, [1]), Read(lists, 5, [1]));
    }

    [Fact]
    public void A_large_state_that_changes_often_is_logged_once()
    {
        var logger = new CountingLogger();
        var (advice, time) = (new LargeStateAdvice(logger), DateTimeOffset.UnixEpoch);
        for (var i = 0; i < 3 * LargeStateAdvice.MinChanges; i++)
            advice.Count(Key, LargeStateAdvice.MinBytes, time += TimeSpan.FromSeconds(10));
        Assert.Equal(0, logger.Count);

        for (var i = 0; i < 3 * LargeStateAdvice.MinChanges; i++)
            advice.Count(Key, LargeStateAdvice.MinBytes, time += TimeSpan.FromMilliseconds(100));
        Assert.Equal(1, logger.Count);
    }

    [Theory]
    [InlineData(0.1, 0)]
    [InlineData(7, 1)]
    public void A_smaller_state_is_logged_by_the_time_of_its_operations(double milliseconds, int warnings)
    {
        var logger = new CountingLogger();
        var advice = new LargeStateAdvice(logger);
        for (var i = 0; i < 5_000; i++)
            advice.Count(Key, 57_000, DateTimeOffset.UnixEpoch.AddMilliseconds(10 * i), TimeSpan.FromMilliseconds(milliseconds));
        Assert.Equal(warnings, logger.Count);
    }

    private static T Read<T>(StateSerializer<T> states, long version, T value)
    {
        using var record = new FieldWriter();
        states.Serialize(value, record, Key);
        return states.Read(Key, version, new ReadOnlySequence<byte>(record.WrittenMemory.ToArray()));
    }

    private sealed class CountingLogger : ILogger
    {
        public int Count { get; private set; }

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            Count++;
    }
}
