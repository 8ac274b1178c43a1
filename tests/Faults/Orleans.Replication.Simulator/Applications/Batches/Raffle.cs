namespace Orleans.Replication.Simulator.Applications;

/// <param name="Call">The number of the call that has drawn it.</param>
/// <param name="Lot">Differs in each run of that call.</param>
[GenerateSerializer, Alias("Ticket")]
internal readonly record struct Ticket(int Call, int Lot)
{
    public override string ToString() => $"{Call}:{Lot}";
}

/// <summary>What an operation has found, and what it has left.</summary>
/// <param name="IsBatched">True if another operation has run on the same object before it.</param>
[GenerateSerializer, Alias("RaffleAnswer")]
internal sealed record RaffleAnswer(long Index, Ticket[] Before, Ticket[] After, bool IsBatched);

/// <summary>A batched state. Each answer has the whole state, so the answers prove their own order.</summary>
[GenerateSerializer, Alias("Raffle"), BatchedOperations]
internal sealed class Raffle
{
    [NonSerialized]
    private int _operations;

    [Id(0)]
    public List<Ticket> Tickets { get; set; } = [];

    /// <param name="padding">Makes the command larger.</param>
    [Operation]
    public RaffleAnswer Draw(int call, byte[] padding, OperationContext context = default) =>
        Become([.. Tickets, new(call, Random.Shared.Next() ^ padding.Length)], context);

    [Operation]
    public RaffleAnswer Spoil(int call)
    {
        Tickets.Add(new(call, 0));
        throw new InvalidOperationException("It fails halfway.");
    }

    [Operation]
    public RaffleAnswer Delete(OperationContext context = default)
    {
        context.DeleteState();
        return Become([], context);
    }

    [Operation, FreesSpace]
    public RaffleAnswer RemoveLast(OperationContext context = default) => Become([.. Tickets.SkipLast(1)], context);

    private RaffleAnswer Become(Ticket[] tickets, OperationContext context)
    {
        var answer = new RaffleAnswer(context.Index, [.. Tickets], tickets, IsBatched: _operations > 0);
        _operations++;
        Tickets = [.. tickets];
        return answer;
    }
}

internal interface IRaffle : IGrainWithStringKey
{
    Task<int> Count(bool isLeased);
}

/// <summary>Declares the states for a rule of expiry and for a read lease.</summary>
[Replicated]
internal sealed class RaffleGrain(
    [ReplicatedState(RaffleGrain.Plain)] IReplicatedState<Raffle> plain,
    [ReplicatedState(RaffleGrain.Leased, ReadLease = "00:00:00.5")] IReplicatedState<Raffle> leased) : Grain, IRaffle
{
    public const string Type = "raffle";
    public const string Plain = "tickets";
    public const string Leased = "leased-tickets";

    public async Task<int> Count(bool isLeased) => await (isLeased ? leased : plain).ReadAsync(s => s.Tickets.Count);
}
