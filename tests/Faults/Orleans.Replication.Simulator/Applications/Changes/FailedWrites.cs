using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The change of a call that has failed does not stay in the grain's memory, and is not saved later.</summary>
internal sealed class FailedWrites(Simulation sim, string type)
{
    private const string Taken = "@taken";
    private const long MuchSpace = 50L << 30;

    private Deployment _deployment = null!;

    /// <summary>Runs in a call filter of the application, after a call has thrown.</summary>
    private Func<Task>? _afterFailure;

    internal enum Class
    {
        Injected,
        Inherited,
        Reentrant,
        Undeclared,
    }

    internal enum Handling
    {
        Catches,
        Repeats,
        LeavesToTimer,
    }

    internal enum Ending
    {
        ThrowsOther,
        Catches,
    }

    internal enum Value
    {
        Duplicate,
        TooLarge,
        Unreadable,
    }

    [Scenario]
    public static async Task A_call_that_throws_after_a_failed_write_leaves_no_change_behind(Simulation sim, Class kind)
    {
        var test = await StartAsync(sim, kind);
        Reaction[] ofReentrant = kind == Class.Reentrant ? [Reaction.AwaitsTimer] : [];
        await test.FillDiskAsync();
        foreach (var reaction in (Reaction[])[Reaction.Throws, Reaction.ThrowsOther, .. ofReentrant])
        {
            sim.Require(await test.TryAsync(basket => basket.Add("lamp", reaction)) is not null, "The write has not failed.");
            await test.RequireItemsAsync("tea");
        }

        await test.FreeDiskAsync();
        await test.RequireDoneAsync(basket => basket.Add("lamp", Reaction.Throws));
        await test.RequireStoredAsync("tea lamp");
    }

    [Scenario]
    public static async Task A_call_that_waits_behind_the_failed_one_gets_the_stored_state(Simulation sim)
    {
        var test = await StartAsync(sim, Class.Injected);
        await test.FillDiskAsync();

        await test.RequireDoneAsync(async basket =>
        {
            var adding = basket.Add("lamp", Reaction.Throws);
            var items = await basket.Show();
            await Task.WhenAny(adding);
            sim.Require(adding.IsFaulted && items == "tea", $"The waiting call has seen '{items}'.");
        });
    }

    [Scenario]
    public static async Task A_grain_that_handles_a_passing_error_keeps_its_memory(Simulation sim, Handling handling)
    {
        var test = await StartAsync(sim, Class.Injected);
        await test.FillDiskAsync();

        var adding = test.RequireDoneAsync(basket => basket.Add("lamp", Enum.Parse<Reaction>($"{handling}")));
        await sim.Delay(Seconds(20));
        if (handling != Handling.Repeats)
            sim.Require(await test.TryAsync(basket => basket.Refuse()) is InvalidOperationException, "The call was not refused.");
        await test.FreeDiskAsync();
        await adding;

        await test.RequireStoredAsync("tea lamp");
    }

    [Scenario]
    public static async Task A_grain_that_has_read_its_state_again_stays_active(Simulation sim)
    {
        var test = await StartAsync(sim, Class.Injected);
        await test.FillDiskAsync();

        await test.RequireDoneAsync(async basket =>
        {
            var before = await basket.Activation();
            await Task.WhenAny(basket.Add("lamp", Reaction.Reloads));
            sim.Require(await basket.Activation() == before, "The activation has ended.");
        });
    }

    [Scenario]
    public static async Task A_value_that_is_refused_for_good_ends_the_activation_unless_it_is_put_back(Simulation sim, Value value)
    {
        var test = await StartAsync(sim, Class.Injected);
        await test.RequireDoneAsync(owner => owner.Add(Taken, Reaction.Throws), key: "owner");
        var item = value switch { Value.Duplicate => Taken, Value.TooLarge => new('x', 9 << 20), _ => BasketKeeper.Unreadable };

        foreach (var reaction in (Reaction[])[Reaction.Catches, Reaction.ChangesMore])
        {
            // Only a sample of the writes is decoded.
            await sim.Delay(Seconds(2));
            await test.RequireDoneAsync(basket => basket.Add(item, reaction));
            await test.RequireItemsAsync("tea");
        }

        await test.RequireDoneAsync(basket => basket.Add(item, Reaction.PutsBack));
        await test.RequireStoredAsync("tea note");
    }

    [Scenario]
    public static async Task The_deactivation_does_not_save_the_change_of_a_failed_call(Simulation sim, Class kind)
    {
        var test = await StartAsync(sim, kind);
        await test.FillDiskAsync();

        // Between the failure and the deactivation, the disk gets room. So a save would succeed.
        test._afterFailure = async () =>
        {
            test.Disk.FreeBytes = MuchSpace;
            await Task.Delay(Seconds(20));
        };
        sim.Require(await test.TryAsync(basket => basket.Add("lamp", Reaction.Throws)) is not null, "The write has not failed.");

        await test.RequireStoredAsync("tea");
    }

    [Scenario]
    public static async Task The_first_call_of_a_grain_that_uses_the_provider_itself_leaves_no_change_behind(Simulation sim, Ending ending)
    {
        var test = await StartAsync(sim, Class.Injected);
        if (ending == Ending.ThrowsOther)
            await test.FillDiskAsync();
        var items = "none";

        var error = await test._deployment.TryCallAsync(async services =>
        {
            var basket = services.GetRequiredService<IGrainFactory>().GetGrain<IBasket>(GrainId.Create("direct-basket", "own"));
            await Task.WhenAny(basket.Add(ending == Ending.ThrowsOther ? "lamp" : BasketKeeper.Unreadable, Enum.Parse<Reaction>($"{ending}")));
            items = await basket.Show();
        });

        sim.Require(error is null && items == "", $"The basket has '{items}'. {error}");
    }

    private Disk Disk => _deployment.Silos[0].Machine.Disk;

    private static async Task<FailedWrites> StartAsync(Simulation sim, Class kind)
    {
        sim.Warnings = [];
        var type = kind == Class.Injected ? "basket" : $"{kind}-basket".ToLowerInvariant();
        var test = new FailedWrites(sim, type);
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, More = test.AddBaskets }, []);
        test._deployment = world.Deployment;
        await world.StartAsync();
        await test.RequireDoneAsync(basket => basket.Add("tea", Reaction.Throws));
        return test;
    }

    private void AddBaskets(ISiloBuilder silo)
    {
        silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.UnionWith(BasketKeeper.Classes));
        silo.AddIncomingGrainCallFilter(DelayFailureAsync);
        var marked = new StateIndex<Basket, string>(
            "marked", "basket", BasketKeeper.State, basket => basket.Items.Find(item => item[0] == '@'))
        {
            Unique = true,
        };
        silo.AddStateIndex(marked);
    }

    private async Task DelayFailureAsync(IIncomingGrainCallContext call)
    {
        try
        {
            await call.Invoke();
        }
        catch (Exception) when (call.Grain is IBasket && _afterFailure is { } wait)
        {
            await wait();
            throw;
        }
    }

    private Task FillDiskAsync()
    {
        Disk.FreeBytes = 100 << 20;
        return sim.Delay(Seconds(20));
    }

    private Task FreeDiskAsync()
    {
        Disk.FreeBytes = MuchSpace;
        return sim.Delay(Seconds(20));
    }

    private Task<Exception?> TryAsync(Func<IBasket, Task> call, string key = "own") => _deployment.TryCallAsync(
        services => call(services.GetRequiredService<IGrainFactory>().GetGrain<IBasket>(GrainId.Create(type, key))));

    private async Task RequireDoneAsync(Func<IBasket, Task> call, string key = "own")
    {
        var error = await TryAsync(call, key);
        sim.Require(error is null, $"{error}");
    }

    private Task RequireItemsAsync(string expected) => RequireDoneAsync(async basket =>
    {
        var items = await basket.Show();
        sim.Require(items == expected, $"The basket has '{items[..Math.Min(items.Length, 50)]}', and not '{expected}'.");
    });

    /// <summary>Lets the grain save its memory, and reads the next activation.</summary>
    private async Task RequireStoredAsync(string expected)
    {
        await RequireDoneAsync(basket => basket.Leave());
        await RequireItemsAsync(expected);
    }
}
