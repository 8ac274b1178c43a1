using Microsoft.Extensions.DependencyInjection;
using Microsoft.Playwright;
using Orleans.Hosting;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Hosting;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Tests.Cluster.Stores;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Dashboard;

/// <summary>The page in a real browser.</summary>
public sealed class DashboardPageTests
{
    private const string Markup = "<img src=x onerror=alert(1)></td>&amp;";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "long")]
    public async Task Names_stay_text_and_the_page_fits_a_phone_and_reports_a_lost_connection()
    {
        await using var browser = await Browser.StartAsync();
        await using var silos = new WebSilos(1);
        silos.Configure = silo => silo.AddRaftStreams("events").AddRaftGrainStorage("PubSubStore")
            .AddRaftGrainStorage(Notes.Provider)
            .AddStateIndex(new StateIndex<Note, string>("by-text", "textnote", "note", note => $"{note.Text}"))
            .AddStateTrigger(new StateTrigger<Note, ITextNote>("never", "textnote", "note", when: _ => false, call: note => note.Read()))
            .ExpireState<TextNoteGrain>("note", afterLastWrite: TimeSpan.FromDays(30));
        var configure = silos.Configure;
        silos.Configure = silo => configure(silo).ConfigureServices(services =>
            services.AddSingleton(new LocalBuild($"{Markup}+{new string('a', 40)}", library: null, DateTimeOffset.UnixEpoch.AddDays(9))));
        await silos.StartAsync(Markup);
        await WriteAsync(silos, Markup, count: 3, bytes: 10);
        await browser.Page.SetViewportSizeAsync(360, 700);
        await browser.OpenAsync(WebSilos.PageOf(silos[0]));

        await browser.WaitForAsync("#silos", Markup);
        await browser.WaitForAsync("#builds", $"{Markup}+aaaaaaaa");
        Assert.Matches(@"\+a{8}\s+unknown\s.*1970", await browser.Page.InnerTextAsync("#builds"));
        await browser.WaitForAsync("#usage", Markup);
        await browser.WaitForAsync("#writes", "flush");
        await browser.WaitForAsync("#indexes", "ready");
        await browser.WaitForAsync("#indexes", "ago");
        Assert.Matches(@"ready\s+0\s+\d+ seconds? ago", await browser.Page.InnerTextAsync("#indexes"));
        await browser.WaitForAsync("#triggers", "0");
        await browser.WaitForAsync("#expiries", "30 days");
        Assert.DoesNotContain("ago", await browser.Page.InnerTextAsync("#expiries"), StringComparison.Ordinal);
        await browser.WaitForAsync("#verdict", "Healthy");
        Assert.Equal(0, await browser.Page.Locator("img").CountAsync());
        Assert.Equal(360, await browser.Page.EvaluateAsync<int>("document.documentElement.scrollWidth"));
        await browser.PictureAsync("narrow");

        var delivery = silos[0].Services.GetRequiredKeyedService<DeliveryStatus>("events");
        using var waiting = delivery.Await(GrainType.Create(Markup));
        delivery.Skipped(default, new EventSequenceTokenV2(7), default, new FormatException());
        await browser.WaitForAsync("#streams", Markup);
        await browser.WaitForAsync("#alarms", "'events' has skipped events");

        await silos.LoseAsync(silos[0]);
        await browser.WaitForAsync("#verdict", "No connection");
        Assert.Empty(browser.Problems);
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task The_page_follows_a_cluster_that_grows_and_then_loses_its_majority()
    {
        await using var browser = await Browser.StartAsync();
        await using var silos = new WebSilos(3);
        await silos.StartAsync("shop-0", "shop-1", "shop-2");
        foreach (var (type, count, bytes) in new[] { ("order", 2400, 900), ("cart", 1300, 700), ("customer", 900, 400), ("stock", 600, 150) })
            await WriteAsync(silos, type, count, bytes);

        // Otherwise, the time of a write would be that of the start.
        var group = silos[0].Services.GetRequiredService<IReplicationGroup>();
        for (var i = 0; i < 800; i++)
        {
            var state = group.GetState(new StateReference<int>(GrainId.Create("counter", $"{i}"), "count"));
            await state.WriteAsync(i, cancellationToken: Cancelled);
        }

        await browser.OpenAsync(WebSilos.PageOf(silos[0]));
        await browser.WaitForAsync("#usage", "customer");
        await browser.WaitForAsync("#backup", "1 kept");
        await browser.WaitForAsync("#shards", "12 ok");
        await browser.WaitForAsync("#verdict", "Healthy");
        Assert.Equal(12, await browser.Page.Locator(".map .leader").CountAsync());
        await browser.PictureAsync("healthy");

        await silos.StartAsync("shop-3");
        await MoveUntilShownAsync(silos, browser);
        await browser.PictureAsync("moving");

        await browser.Page.EmulateMediaAsync(new() { ColorScheme = ColorScheme.Dark });
        await silos.LoseAsync(silos[2]);
        await browser.WaitForAsync("#alarms", "A silo does not answer: shop-2");
        await browser.WaitForAsync("#shards", "under-replicated");
        await browser.PictureAsync("lost");

        await silos.LoseAsync(silos[1]);
        await browser.WaitForAsync("#alarms", "Group 'default' has no leader among");
        await browser.WaitForAsync("#shards", "without leader");
        await browser.PictureAsync("no-majority");
        Assert.Empty(browser.Problems);
    }

    /// <summary>A small shard can move between two updates of the page. Then the new silo gives its shards back, and so on.</summary>
    private static async Task MoveUntilShownAsync(WebSilos silos, Browser browser)
    {
        var shown = browser.WaitForAsync(".map .arriving", "+");
        var added = silos[3].Services.GetRequiredService<IReplicationHost>().PeerId;
        for (var leaves = true; await Task.WhenAny(shown, Task.Delay(TimeSpan.FromSeconds(20))) != shown; leaves = !leaves)
            await silos[0].Services.GetRequiredService<ShardBalancer>().SetLeavingAsync(added, leaves, Cancelled);
        await shown;
    }

    private static Task WriteAsync(WebSilos silos, string type, int count, int bytes)
    {
        var storage = silos[0].Services.GetRequiredKeyedService<IGrainStorage>("Default");
        return Parallel.ForAsync(0, count, async (i, _) =>
            await storage.WriteStateAsync("state", GrainId.Create(type, $"{i}"), new GrainState<string>(new string('x', bytes))));
    }
}
