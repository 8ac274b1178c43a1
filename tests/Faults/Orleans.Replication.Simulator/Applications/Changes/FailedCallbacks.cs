using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A failed write does not stay in memory either if Orleans or a trigger has made the call.</summary>
internal static class FailedCallbacks
{
    [Scenario]
    public static async Task A_callback_that_throws_after_a_failed_write_leaves_no_change_behind(Simulation sim, Callback callback)
    {
        sim.Warnings = [];
        var errand = new Errand();
        var deployment = new Deployment(sim, Settings.Default(sim) with { Silos = 1, More = silo => AddErrands(silo, errand) });
        var disk = deployment.Silos[0].Machine.Disk;
        await deployment.StartAsync();
        await deployment.WaitForAsync(deployment.Silos, "rules");
        await CallAsync(grain => grain.Prepare(callback));
        await WaitUntilAsync(() => errand.HasBegun, "The callback has not come.");

        disk.FreeBytes = 100 << 20;
        await sim.Delay(Seconds(15));
        errand.MayWrite = true;
        await WaitUntilAsync(() => errand.HasFailed, "The write has not failed.");
        disk.FreeBytes = 50L << 30;
        await sim.Delay(Seconds(20));

        var items = await CallAsync(grain => grain.Show());
        sim.Require(items == $"{callback}", $"The grain has '{items}'.");

        Task<string> CallAsync(Func<IErrand, Task<string>> call) =>
            deployment.CallAsync(services => call(services.GetRequiredService<IGrainFactory>().GetGrain<IErrand>("own")));

        async Task WaitUntilAsync(Func<bool> condition, string problem)
        {
            var left = await Patience.RetryAsync(sim, () => Task.FromResult(condition() ? null : problem));
            sim.Require(left is null, problem);
        }
    }

    private static void AddErrands(ISiloBuilder silo, Errand errand)
    {
        silo.Services.AddSingleton(errand).PostConfigure<GrainTypeOptions>(types => types.Classes.Add(typeof(ErrandGrain)));
        silo.AddStateTrigger(new StateTrigger<Basket, IErrand>(
            "errands", "errand", BasketKeeper.State,
            when: basket => basket.Items.Contains(nameof(Callback.Trigger)), call: grain => grain.Run()));
    }
}

internal enum Callback
{
    Reminder,
    StreamHandler,
    Trigger,
}

/// <summary>The progress of the first callback. Later callbacks do nothing.</summary>
internal sealed class Errand
{
    public bool HasBegun { get; set; }

    public bool MayWrite { get; set; }

    public bool HasFailed { get; set; }
}

internal interface IErrand : IGrainWithStringKey
{
    /// <summary>Stores the name of the callback, and causes it.</summary>
    Task<string> Prepare(Callback callback);

    Task Run();

    /// <summary>Returns the items in memory.</summary>
    Task<string> Show();
}

[GrainType("errand")]
internal sealed class ErrandGrain([PersistentState(BasketKeeper.State)] IPersistentState<Basket> basket, Errand errand)
    : Grain, IErrand, IRemindable
{
    public async Task<string> Prepare(Callback callback)
    {
        basket.State.Items.Add($"{callback}");
        await basket.WriteStateAsync();
        if (callback == Callback.Reminder)
            await this.RegisterOrUpdateReminder("errand", Seconds(1), TimeSpan.FromHours(1));
        if (callback == Callback.StreamHandler)
        {
            var stream = this.GetStreamProvider(Settings.Streams).GetStream<int>("errands", "own");
            await stream.SubscribeAsync((_, _) => Run());
            await stream.OnNextAsync(1);
        }

        return await Show();
    }

    public Task ReceiveReminder(string reminderName, TickStatus status) => Run();

    public async Task Run()
    {
        if (errand.HasBegun)
            return;
        errand.HasBegun = true;
        while (!errand.MayWrite)
            await Task.Delay(Ms(100));
        basket.State.Items.Add("lamp");
        try
        {
            await basket.WriteStateAsync();
        }
        catch (Exception)
        {
            errand.HasFailed = true;
            throw;
        }
    }

    public Task<string> Show() => Task.FromResult(string.Join(' ', basket.State.Items));
}
