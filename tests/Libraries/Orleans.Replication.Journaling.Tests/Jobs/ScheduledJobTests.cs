using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Journaling.Tests.Jobs;

/// <summary>Orleans' durable jobs on the provider.</summary>
[Trait("Takes", "long")]
public sealed class ScheduledJobTests
{
    [Fact]
    public async Task A_job_runs_at_its_time()
    {
        using var folder = new TestFolder();
        await using var silo = await StartAsync(folder.Path);

        await silo.Grains.GetGrain<IAlarmGrain>("soon").SetAsync(DateTimeOffset.UtcNow.AddSeconds(1), "tea");

        await RungAsync("soon", "tea");
    }

    /// <summary>Each job gets a new shard, and Orleans looks for shards all the time.</summary>
    [Fact]
    public async Task A_job_runs_if_Orleans_looks_for_shards_while_it_creates_that_of_the_job()
    {
        const int Jobs = 20;
        using var folder = new TestFolder();
        await using var silo = await StartAsync(
            folder.Path, options => (options.ShardCheckInterval, options.ShardStripeCount) = (TimeSpan.FromMilliseconds(2), Jobs));

        for (var i = 0; i < Jobs; i++)
            await silo.Grains.GetGrain<IAlarmGrain>($"busy-{i}").SetAsync(DateTimeOffset.UtcNow.AddSeconds(1), "tea");

        for (var i = 0; i < Jobs; i++)
            await RungAsync($"busy-{i}", "tea");
    }

    [Fact]
    public async Task A_job_that_became_due_while_all_silos_were_stopped_runs_after_the_next_start()
    {
        using var folder = new TestFolder();
        DateTimeOffset due;
        await using (var silo = await StartAsync(folder.Path))
            await silo.Grains.GetGrain<IAlarmGrain>("late").SetAsync(due = DateTimeOffset.UtcNow.AddSeconds(15), "bread");
        Assert.False(AlarmGrain.Rung.ContainsKey("late"));
        await Wait.UntilAsync("the job is due", () => Task.FromResult(DateTimeOffset.UtcNow > due));

        await using var restarted = await StartAsync(folder.Path);

        await RungAsync("late", "bread");
    }

    [Fact]
    public async Task A_job_of_a_silo_that_stopped_without_a_handover_runs_on_another_silo()
    {
        await using var cluster = await TestSilos.CreateAsync(3, silo => UseJobs(silo));
        var stopped = cluster.Address(0);
        RequestContext.Set(IPlacementDirector.PlacementHintKey, stopped);
        await cluster.Grains(0).GetGrain<IAlarmGrain>("elsewhere").SetAsync(DateTimeOffset.UtcNow.AddSeconds(10), "rice");
        RequestContext.Clear();

        // A stop that is cancelled at once does not release the jobs.
        await cluster.Services(0).GetRequiredService<IHost>().StopAsync(new CancellationToken(canceled: true));

        await RungAsync("elsewhere", "rice");
        Assert.NotEqual(stopped, AlarmGrain.Rung["elsewhere"].Silo);
    }

    private static async Task RungAsync(string key, string text)
    {
        await Wait.UntilAsync($"job '{key}' has run", () => Task.FromResult(AlarmGrain.Rung.ContainsKey(key)));
        Assert.Equal(text, AlarmGrain.Rung[key].Text);
    }

    private static async Task<TestSilo> StartAsync(string folder, Action<DurableJobsOptions>? configure = null)
    {
        var silo = TestSilo.Create(silo =>
        {
            UseJobs(silo.UseRaftClustering().AddRaftReplication(options => options.DataDirectory = folder));
            if (configure is not null)
                silo.Configure(configure);
        });
        await silo.StartAsync();
        return silo;
    }

    // Orleans looks for jobs without an owner when a silo begins to stop. It finds those of an interrupted stop in the next periodic check, after 5 minutes by default.
    private static void UseJobs(ISiloBuilder silo) => silo
        .AddRaftJournalStorageAsDefault()
        .UseJournaledDurableJobs(options => options.ShardCheckInterval = TimeSpan.FromSeconds(1));
}
