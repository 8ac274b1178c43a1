using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Cluster.Discovery;

namespace Orleans.Replication.Tests.Cluster.Discovery;

/// <summary>A slow name server delays the discovery, but does not stop it.</summary>
public sealed class SiloLookupsTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(5);

    private readonly FakeTimeProvider _time = new();
    private readonly Channel<TaskCompletionSource<IPAddress[]>> _queries = Channel.CreateUnbounded<TaskCompletionSource<IPAddress[]>>();
    private readonly SiloLookups _lookups;

    public SiloLookupsTests() => _lookups = new(Query, _time);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Rounds_share_a_slow_lookup_and_use_its_answer_while_the_next_one_runs()
    {
        for (var round = 0; round < 3; round++)
            await Assert.ThrowsAsync<TimeoutException>(RoundWithoutAnswerAsync);
        Assert.Equal([IPAddress.Loopback], await RoundAsync(query => query.SetResult([IPAddress.Loopback])));
        Assert.Equal(0, _queries.Reader.Count);

        Assert.Equal([IPAddress.Loopback], await RoundWithoutAnswerAsync());
        Assert.Equal([IPAddress.IPv6Loopback], await RoundAsync(query => query.SetResult([IPAddress.IPv6Loopback])));
    }

    [Fact]
    public async Task A_failed_lookup_ends_the_use_of_the_last_answer()
    {
        await RoundAsync(query => query.SetResult([IPAddress.Loopback]));
        await Assert.ThrowsAsync<SocketException>(() => RoundAsync(query => query.SetException(new SocketException())));
        await Assert.ThrowsAsync<TimeoutException>(RoundWithoutAnswerAsync);
    }

    private Task<IPAddress[]> Query(string host)
    {
        var query = new TaskCompletionSource<IPAddress[]>();
        _queries.Writer.TryWrite(query);
        return query.Task;
    }

    private Task<IPAddress[]> RoundWithoutAnswerAsync()
    {
        var round = _lookups.GetAsync("silo.test", Limit, Cancelled);
        _time.Advance(Limit);
        return round;
    }

    private async Task<IPAddress[]> RoundAsync(Action<TaskCompletionSource<IPAddress[]>> answer)
    {
        var round = _lookups.GetAsync("silo.test", Limit, Cancelled);
        answer(await _queries.Reader.ReadAsync(Cancelled));
        return await round;
    }
}
