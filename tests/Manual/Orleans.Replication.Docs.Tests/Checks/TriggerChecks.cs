using System.Threading.Channels;
using Orleans.Storage;

/// <summary>The recipes of triggers.md.</summary>
internal sealed class TriggerChecks : Checks
{
    public async Task An_article_that_nobody_calls_gets_its_slug()
    {
        var article = Grains.GetGrain<IArticleGrain>("old");
        var storage = Services.GetRequiredKeyedService<IGrainStorage>("Default");
        await storage.WriteStateAsync("article", article.GetGrainId(), new GrainState<Article>(new() { Title = "Blue Lamp" }));

        await UntilNoneWaitsAsync(ArticleGrain.AddSlug.Waiting);

        Assert.Equal("blue-lamp", await article.GetSlug());
    }

    public async Task A_payment_sends_one_message_although_its_receiver_fails_at_first()
    {
        var order = Grains.GetGrain<IOrderGrain>("17");

        await order.Pay();
        await order.Pay();

        Assert.Equal("Ship 17", (await WarehouseGrain.Received.Reader.ReadAsync()).Text);
        await UntilNoneWaitsAsync(OrderGrain.SendOutbox.Waiting);
        Assert.False(WarehouseGrain.Received.Reader.TryRead(out _));
    }

    public async Task A_basket_is_abandoned_at_its_deadline_and_another_one_stays()
    {
        var kept = Grains.GetGrain<IBasketGrain>("kept");
        var left = Grains.GetGrain<IBasketGrain>("left");
        await kept.Add("lamp", TimeSpan.FromHours(1));
        await left.Add("lamp", TimeSpan.FromMilliseconds(300));

        while (await left.Count() > 0)
            await Task.Delay(20);

        await kept.Abandon();
        Assert.Equal(1, await kept.Count());
    }

    private async Task UntilNoneWaitsAsync<TState>(StateIndex<TState, DateTimeOffset> waiting)
    {
        while ((await Services.GetRequiredService<IStateIndexes>().QueryAsync(waiting, new() { Limit = 1 })).Hits.Count > 0)
            await Task.Delay(20);
    }
}

public sealed class WarehouseGrain : Grain, IWarehouseGrain
{
    private bool _hasFailed;

    public static Channel<Message> Received { get; } = Channel.CreateUnbounded<Message>();

    public Task Receive(Message message)
    {
        if (_hasFailed)
            return Received.Writer.WriteAsync(message).AsTask();
        _hasFailed = true;
        throw new InvalidOperationException("The warehouse is closed.");
    }
}
