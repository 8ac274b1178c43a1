using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Net;
using System.Security.Claims;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Dashboard;

public sealed class DashboardTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task Outside_development_only_a_policy_opens_the_page()
    {
        await using var silos = new WebSilos(1, "Production");
        var app = silos.Build("one", services => services.AddAuthorization().AddAuthentication().AddBearerToken());
        app.Use((context, next) =>
        {
            if (context.Request.Headers["Role"] is [{ } role])
                context.User = new(new ClaimsIdentity([new Claim(ClaimTypes.Role, role)], "test"));
            return next(context);
        });
        app.UseAuthorization();
        app.MapReplicationDashboard("/bare");
        app.MapGroup("/anonymous").AllowAnonymous().MapReplicationDashboard("/").RequireAuthorization();
        app.MapReplicationDashboard("/guarded").RequireAuthorization(policy => policy.RequireRole("operator"));
        await app.StartInTimeAsync(TestContext.Current.CancellationToken);
        using var http = new HttpClient();

        foreach (var query in (string[])["", "?data"])
        {
            Assert.Equal(HttpStatusCode.Forbidden, await GetAsync($"/bare{query}", "operator"));
            Assert.Equal(HttpStatusCode.Forbidden, await GetAsync($"/anonymous{query}", null));
            Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync($"/guarded{query}", null));
            Assert.Equal(HttpStatusCode.Forbidden, await GetAsync($"/guarded{query}", "customer"));
            Assert.Equal(HttpStatusCode.OK, await GetAsync($"/guarded{query}", "operator"));
        }

        async Task<HttpStatusCode> GetAsync(string path, string? role)
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, WebSilos.PageOf(app, path));
            if (role is not null)
                request.Headers.Add("Role", role);
            using var response = await http.SendAsync(request);
            return response.StatusCode;
        }
    }

    [Fact]
    public async Task An_application_without_a_replica_gets_a_clear_error()
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore();
        await using var app = builder.Build();
        var error = Assert.Throws<ReplicationConfigurationException>(() => app.MapReplicationDashboard());
        Assert.Contains("AddRaftReplication", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Every_histogram_advises_buckets_that_fit_its_unit()
    {
        await using var silos = new WebSilos(1);
        await silos.StartAsync("one");
        var histograms = new System.Collections.Concurrent.ConcurrentQueue<Instrument>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter.Name.StartsWith("Orleans.Replication", StringComparison.Ordinal) && instrument.GetType().Name == "Histogram`1")
                histograms.Enqueue(instrument);
        };
        listener.Start();

        Assert.Contains(histograms, histogram => histogram.Name == "libp2p.round_trip");
        Assert.Contains(histograms, histogram => histogram.Name == "orleans.replication.raft.flush.duration");
        Assert.All(histograms, histogram => Assert.True(
            histogram is Histogram<double> { Unit: "s", Advice.HistogramBucketBoundaries: [<= 0.001, .., >= 10] }
                or Histogram<long> { Unit: not "s", Advice.HistogramBucketBoundaries.Count: >= 8 },
            histogram.Name));
    }

    [Theory]
    [InlineData(5, new[] { 0.0, 1, 3, 5, 2 })]
    [InlineData(0, new[] { 0.0, 1, 0, 8, 2 })]
    public void The_stages_of_an_entry_add_up_to_its_time(int flushedAt, double[] expected)
    {
        var (stages, seconds, second) = (new WriteStages(), new double[5], Stopwatch.Frequency);
        stages.Committing(flushedAt * second, 10 * second);
        Assert.True(stages.TryEnd(gathered: second, appended: 2 * second, now: 12 * second, seconds));
        Assert.Equal(expected, seconds);

        // The leader has lost its term, and has not committed the next entry.
        Assert.False(stages.TryEnd(13 * second, 14 * second, 15 * second, seconds));
    }

    [Fact]
    public void The_queue_stage_is_the_wait_of_the_first_command()
    {
        var (stages, seconds, first, later) = (new WriteStages(), new double[5], new object(), new object());
        stages.Queued(first);
        stages.Queued(later);
        stages.Taken(first);
        var gathered = Stopwatch.GetTimestamp() + (1000 * Stopwatch.Frequency);
        stages.Committing(gathered, gathered);
        Assert.True(stages.TryEnd(gathered, gathered, gathered, seconds));
        Assert.InRange(seconds[0], 1000, 1500);
    }
}
