namespace Orleans.Replication.Benchmarks.Shop;

/// <summary>The counts let the callers notice a lost write and a stale read.</summary>
internal interface ICounting : IGrainWithIntegerKey
{
    Task<long> Add();

    Task<long> Count();
}

internal interface ICartGrain : ICounting
{
    Task Create(bool reminds, bool stays);
}

internal interface IVisitorGrain : ICounting;

/// <summary>An ordinary grain, as in the template.</summary>
[GrainType("cart")]
internal sealed class CartGrain([PersistentState("cart")] IPersistentState<Cart> cart) : Grain, ICartGrain, IRemindable
{
    private const int Lines = 4;

    /// <summary>How long each deactivation in this process takes.</summary>
    public static TimeSpan DeactivationTime { get; set; }

    public async Task Create(bool reminds, bool stays)
    {
        if (reminds)
            await this.RegisterOrUpdateReminder("expiry", TimeSpan.FromHours(2 + (22 * Random.Shared.NextDouble())), TimeSpan.FromDays(1));
        cart.State.Items = [.. Enumerable.Range(0, Lines).Select(_ => Guid.NewGuid().ToString())];
        await SaveAsync();
        if (!stays)
            DeactivateOnIdle();
    }

    public async Task<long> Add()
    {
        cart.State.Items[Random.Shared.Next(Lines)] = Guid.NewGuid().ToString();
        cart.State.Count++;
        await SaveAsync();
        return cart.State.Count;
    }

    public Task<long> Count() => Task.FromResult(cart.State.Items.Count == Lines ? cart.State.Count : -1);

    public Task ReceiveReminder(string reminderName, TickStatus status) => Task.CompletedTask;

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) =>
        Task.Delay(DeactivationTime, cancellationToken);

    private async Task SaveAsync()
    {
        try
        {
            await cart.WriteStateAsync();
        }
        catch
        {
            DeactivateOnIdle();
            throw;
        }
    }
}

/// <summary>Counts in memory, and saves only at its deactivation.</summary>
[GrainType("visitor")]
internal sealed class VisitorGrain([PersistentState("visits")] IPersistentState<Visits> visits) : Grain, IVisitorGrain
{
    private bool _hasChanged;

    public Task<long> Add()
    {
        _hasChanged = true;
        return Task.FromResult(++visits.State.Count);
    }

    public Task<long> Count() => Task.FromResult(visits.State.Count);

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) =>
        _hasChanged ? visits.WriteStateAsync(CancellationToken.None) : Task.CompletedTask;
}

[GenerateSerializer]
[Alias("Cart")]
internal sealed class Cart
{
    [Id(0)]
    public List<string> Items { get; set; } = [];

    [Id(1)]
    public long Count { get; set; }
}

[GenerateSerializer]
[Alias("Visits")]
internal sealed class Visits
{
    [Id(0)]
    public long Count { get; set; }
}

/// <summary>A cart or a visitor.</summary>
internal readonly record struct Target(bool IsVisitor, int Id)
{
    public Task<long> CallAsync(IGrainFactory grains, bool adds)
    {
        ICounting grain = IsVisitor ? grains.GetGrain<IVisitorGrain>(Id) : grains.GetGrain<ICartGrain>(Id);
        return adds ? grain.Add() : grain.Count();
    }
}
