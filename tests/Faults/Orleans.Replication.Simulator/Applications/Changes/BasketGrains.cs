using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.Core;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What a grain does about a failed write.</summary>
internal enum Reaction
{
    Throws,

    /// <summary>Throws an exception that does not contain the error.</summary>
    ThrowsOther,
    Catches,
    Repeats,

    /// <summary>Removes the item again, and keeps another change in memory.</summary>
    PutsBack,

    /// <summary>Keeps the item, and adds another change in memory.</summary>
    ChangesMore,

    /// <summary>Reads the state again, and throws.</summary>
    Reloads,

    /// <summary>Returns at once. A timer saves.</summary>
    LeavesToTimer,

    /// <summary>Waits for the save of a timer, and throws its error. Only for a reentrant grain.</summary>
    AwaitsTimer,
}

[GenerateSerializer, Alias("Basket")]
internal sealed class Basket
{
    [Id(0)]
    public List<string> Items { get; set; } = [];

    /// <summary>JSON writes a sequence of LINQ, but cannot read it.</summary>
    [Id(1)]
    public IEnumerable<int>? Numbers { get; set; }
}

internal interface IBasket : IGrainWithStringKey
{
    [ResponseTimeout("00:05:00")]
    Task Add(string item, Reaction reaction);

    /// <summary>Returns the items in memory.</summary>
    [ResponseTimeout("00:05:00")]
    Task<string> Show();

    Task<Guid> Activation();

    /// <summary>Throws without a write.</summary>
    Task Refuse();

    /// <summary>Deactivates the grain, which saves its state.</summary>
    Task Leave();
}

/// <summary>The code of the grains with a basket, for both ways to declare a state.</summary>
internal sealed class BasketKeeper(IGrainBase grain, Func<Basket> basket, Func<Task> write, Func<Task> read)
{
    public const string State = "state";
    public const string Unreadable = "unreadable";

    public static readonly Type[] Classes =
        [typeof(BasketGrain), typeof(InheritedBasketGrain), typeof(ReentrantBasketGrain), typeof(UndeclaredBasketGrain), typeof(DirectBasketGrain)];

    public Guid Activation { get; } = Guid.NewGuid();

    public string Show() => string.Join(' ', basket().Items);

    public async Task AddAsync(string item, Reaction reaction)
    {
        basket().Items.Add(item);
        basket().Numbers = item == Unreadable ? Enumerable.Repeat(1, 2) : null;
        if (reaction is Reaction.LeavesToTimer or Reaction.AwaitsTimer)
        {
            var first = StartTimer();
            if (reaction == Reaction.AwaitsTimer)
                await await first;
            return;
        }

        while (!await TrySaveAsync(item, reaction) && reaction == Reaction.Repeats)
            await Task.Delay(Seconds(1));
    }

    /// <returns>The first save.</returns>
    private Task<Task> StartTimer()
    {
        var first = new TaskCompletionSource<Task>();
        grain.RegisterGrainTimer(SaveAsync, TimeSpan.Zero, Seconds(1));
        return first.Task;

        Task SaveAsync()
        {
            var saving = write();
            first.TrySetResult(saving);
            return saving;
        }
    }

    private async Task<bool> TrySaveAsync(string item, Reaction reaction)
    {
        try
        {
            await write();
            return true;
        }
        catch (Exception) when (reaction != Reaction.Throws)
        {
            if (reaction == Reaction.Reloads)
                await read();
            if (reaction is Reaction.ThrowsOther or Reaction.Reloads)
                throw new InvalidOperationException("The basket is not saved.");
            if (reaction == Reaction.PutsBack)
            {
                basket().Items.Remove(item);
                basket().Numbers = null;
            }

            if (reaction is Reaction.PutsBack or Reaction.ChangesMore)
                basket().Items.Add("note");
            return false;
        }
    }
}

[GrainType("basket")]
internal class BasketGrain([PersistentState(BasketKeeper.State)] IPersistentState<Basket> basket) : Grain, IBasket
{
    private BasketKeeper Keeper => field ??= new(this, () => basket.State, basket.WriteStateAsync, basket.ReadStateAsync);

    public Task Add(string item, Reaction reaction) => Keeper.AddAsync(item, reaction);

    public Task<string> Show() => Task.FromResult(Keeper.Show());

    public Task<Guid> Activation() => Task.FromResult(Keeper.Activation);

    public Task Refuse() => throw new InvalidOperationException("Refused.");

    public Task Leave()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) =>
        ((IStorage)basket).WriteStateAsync(CancellationToken.None);
}

[GrainType("reentrant-basket"), Reentrant]
internal sealed class ReentrantBasketGrain([PersistentState(BasketKeeper.State)] IPersistentState<Basket> basket) : BasketGrain(basket);

/// <summary>Creates its state itself, so the class does not show that it has one.</summary>
[GrainType("undeclared-basket")]
internal sealed class UndeclaredBasketGrain(IPersistentStateFactory states, IGrainContextAccessor contexts)
    : BasketGrain(states.Create<Basket>(contexts.GrainContext, new PersistentStateAttribute(BasketKeeper.State)));

/// <summary>Calls the provider itself, and reads nothing at its activation. So nothing shows its state before its first write.</summary>
[GrainType("direct-basket")]
internal sealed class DirectBasketGrain([FromKeyedServices("Default")] IGrainStorage storage) : Grain, IBasket
{
    private readonly GrainState<Basket> _basket = new(new());

    private BasketKeeper Keeper => field ??= new(
        this, () => _basket.State!, () => storage.WriteStateAsync(BasketKeeper.State, this.GetGrainId(), _basket), () => Task.CompletedTask);

    public Task Add(string item, Reaction reaction) => Keeper.AddAsync(item, reaction);

    public Task<string> Show() => Task.FromResult(Keeper.Show());

    public Task<Guid> Activation() => Task.FromResult(Keeper.Activation);

    public Task Refuse() => throw new InvalidOperationException("Refused.");

    public Task Leave() => Task.CompletedTask;
}

[GrainType("inherited-basket")]
internal sealed class InheritedBasketGrain : Grain<Basket>, IBasket
{
    private BasketKeeper Keeper => field ??= new(this, () => State, WriteStateAsync, ReadStateAsync);

    public Task Add(string item, Reaction reaction) => Keeper.AddAsync(item, reaction);

    public Task<string> Show() => Task.FromResult(Keeper.Show());

    public Task<Guid> Activation() => Task.FromResult(Keeper.Activation);

    public Task Refuse() => throw new InvalidOperationException("Refused.");

    public Task Leave()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) => WriteStateAsync();
}
