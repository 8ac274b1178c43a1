using Orleans.Runtime.Placement;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Simulator.Applications;

internal interface ICustomer : IGrainWithStringKey
{
    /// <summary>Changes each state in each way that it has.</summary>
    Task Change(int credit);

    [Transaction(TransactionOption.Create)]
    Task ChangeInTransaction(int credit);

    /// <summary>Returns the credit of each state.</summary>
    [Transaction(TransactionOption.Create)]
    Task<int[]> ReadCredits();

    /// <summary>Saves only the state in grain storage.</summary>
    /// <param name="message">A build with an outbox adds it.</param>
    /// <returns>True if it has added the message.</returns>
    Task<bool> Save(int? message);

    Task Send();

    Task Clear();

    Task MoveTo(SiloAddress silo);
}

/// <summary>One grain type with a state of each kind, in several builds. The grain classes are private, so a silo must add one.</summary>
internal static class CustomerBuilds
{
    public const string Type = "kept-customer";
    public const string State = "customer";
    public const string Ledger = "ledger";

    /// <summary>A build without a credit or an outbox ignores them.</summary>
    internal interface IAccount
    {
        int Visits { get; set; }

        int Credit
        {
            get => 0;
            set => _ = value;
        }

        List<int>? Outbox => null;
    }

    public static Type ClassOf<TState>()
        where TState : class, IAccount, new() =>
        typeof(CustomerBuilds).GetNestedTypes(System.Reflection.BindingFlags.NonPublic).Single(one => one.BaseType == typeof(CustomerGrain<TState>));

    private static TState Changed<TState>(TState state, int credit)
        where TState : IAccount
    {
        state.Visits++;
        state.Credit += credit;
        return state;
    }

    [GenerateSerializer]
    internal sealed class Plain : IAccount
    {
        [Id(0)] public int Visits { get; set; }
    }

    [GenerateSerializer]
    internal sealed class WithCredit : IAccount
    {
        [Id(0)] public int Visits { get; set; }

        [Id(1)] public int Credit { get; set; }

        [Id(2)] public List<int> Outbox { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class WithMark : IAccount
    {
        [Id(0)] public int Visits { get; set; }

        [Id(1), Obsolete("The next build drops it.")] public int Credit { get; set; }

        [Id(2)] public List<int> Outbox { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class WithFilled : IAccount
    {
        [Id(0)] public int Visits { get; set; }

        [Id(1), FilledFrom(nameof(Visits))] public int Credit { get; set; }
    }

    [GenerateSerializer]
    internal sealed record Visit<TState>(int Credit) : IReplicatedOperation<TState, bool>
        where TState : IAccount
    {
        public OperationResult<TState, bool> Apply(TState state, in OperationContext context) => (Changed(state, Credit), true);
    }

    [GenerateSerializer]
    internal sealed record VisitItem<TState>(int Credit) : IDictionaryOperation<int, TState, bool>
        where TState : IAccount, new()
    {
        public bool Apply(IDictionaryItems<int, TState> items, in OperationContext context)
        {
            items.Set(1, Changed(items.TryGetValue(1, out var item) ? item : new(), Credit));
            return true;
        }
    }

    private abstract class CustomerGrain<TState>(
        IPersistentState<TState> stored, IReplicatedState<TState> replicated, IReplicatedDictionary<int, TState> items,
        ITransactionalState<TState> transactional, ITransactionalState<TState> wrapped, IReplicationGroup group, Mailbox mailbox)
        : Grain, ICustomer
        where TState : class, IAccount, new()
    {
        public async Task Change(int credit)
        {
            Changed(stored.State, credit);
            await stored.WriteStateAsync();
            await Save(message: null);

            await replicated.ApplyAsync(new Visit<TState>(credit));
            await replicated.UpdateAsync(state => Changed(state, 0));
            var (read, version) = await replicated.ReadVersionedAsync();
            version = await replicated.WriteAsync(Changed(read, 0), version);

            await items.ApplyAsync(new VisitItem<TState>(credit));
            var item = (await items.TryGetValueAsync(1))!.Value;
            await items.SetAsync(1, Changed(item.Value, 0), item.Version);

            var both = new GroupTransaction().Require(replicated.Reference, version)
                .Write(replicated.Reference, Changed(read, 0)).Set(items.Reference, 1, Changed(item.Value, 0));
            if (!(await group.TransactAsync(both)).Committed)
                throw new InvalidOperationException("The transaction has a conflict.");
        }

        public async Task ChangeInTransaction(int credit)
        {
            await transactional.PerformUpdate(state => Changed(state, credit).Visits);
            await wrapped.PerformUpdate(state => Changed(state, credit).Visits);
        }

        public async Task<int[]> ReadCredits() =>
        [
            stored.State.Credit, (await replicated.ReadAsync()).Credit, (await items.TryGetValueAsync(1))?.Value.Credit ?? 0,
            await transactional.PerformRead(state => state.Credit), await wrapped.PerformRead(state => state.Credit),
        ];

        public async Task<bool> Save(int? message)
        {
            stored.State.Visits++;
            if (message is not null)
                stored.State.Outbox?.Add(message.Value);
            await stored.WriteStateAsync();
            return message is not null && stored.State.Outbox is not null;
        }

        public Task Send()
        {
            mailbox.Received.UnionWith(stored.State.Outbox ?? []);
            stored.State.Outbox?.Clear();
            return stored.WriteStateAsync();
        }

        public async Task Clear()
        {
            await stored.ClearStateAsync();
            await replicated.ClearAsync();
            await items.ClearAsync();
        }

        public Task MoveTo(SiloAddress silo)
        {
            RequestContext.Set(IPlacementDirector.PlacementHintKey, silo);
            MigrateOnIdle();
            return Task.CompletedTask;
        }
    }

    [GrainType(Type)]
    private sealed class First(
        [PersistentState(State)] IPersistentState<Plain> stored,
        [ReplicatedState("replicated")] IReplicatedState<Plain> replicated,
        [ReplicatedState("items")] IReplicatedDictionary<int, Plain> items,
        [TransactionalState("transactional")] ITransactionalState<Plain> transactional,
        [TransactionalState("wrapped", Ledger)] ITransactionalState<Plain> wrapped,
        IReplicationGroup group, Mailbox mailbox)
        : CustomerGrain<Plain>(stored, replicated, items, transactional, wrapped, group, mailbox);

    [GrainType(Type)]
    private sealed class Second(
        [PersistentState(State)] IPersistentState<WithCredit> stored,
        [ReplicatedState("replicated")] IReplicatedState<WithCredit> replicated,
        [ReplicatedState("items")] IReplicatedDictionary<int, WithCredit> items,
        [TransactionalState("transactional")] ITransactionalState<WithCredit> transactional,
        [TransactionalState("wrapped", Ledger)] ITransactionalState<WithCredit> wrapped,
        IReplicationGroup group, Mailbox mailbox)
        : CustomerGrain<WithCredit>(stored, replicated, items, transactional, wrapped, group, mailbox);

    [GrainType(Type)]
    private sealed class Marking(
        [PersistentState(State)] IPersistentState<WithMark> stored,
        [ReplicatedState("replicated")] IReplicatedState<WithMark> replicated,
        [ReplicatedState("items")] IReplicatedDictionary<int, WithMark> items,
        [TransactionalState("transactional")] ITransactionalState<WithMark> transactional,
        [TransactionalState("wrapped", Ledger)] ITransactionalState<WithMark> wrapped,
        IReplicationGroup group, Mailbox mailbox)
        : CustomerGrain<WithMark>(stored, replicated, items, transactional, wrapped, group, mailbox);

    [GrainType(Type)]
    private sealed class Filling(
        [PersistentState(State)] IPersistentState<WithFilled> stored,
        [ReplicatedState("replicated")] IReplicatedState<WithFilled> replicated,
        [ReplicatedState("items")] IReplicatedDictionary<int, WithFilled> items,
        [TransactionalState("transactional")] ITransactionalState<WithFilled> transactional,
        [TransactionalState("wrapped", Ledger)] ITransactionalState<WithFilled> wrapped,
        IReplicationGroup group, Mailbox mailbox)
        : CustomerGrain<WithFilled>(stored, replicated, items, transactional, wrapped, group, mailbox);
}
