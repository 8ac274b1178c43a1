using Orleans.Replication;

namespace Reporting;

[GenerateSerializer]
public sealed record Ticket
{
    [Id(0)]
    public string Title { get; init; } = "";

    [Id(1)]
    public decimal Cost { get; init; }
}

public interface ITicketGrain : IGrainWithStringKey
{
    Task Save(Ticket ticket);

    Task Delete();
}

/// <summary>An ordinary grain. It knows nothing of the feed or of PostgreSQL.</summary>
public sealed class TicketGrain([PersistentState("ticket")] IPersistentState<Ticket> state) : Grain, ITicketGrain
{
    public static readonly StateFeed<Ticket> Feed = new("tickets", grainType: "ticket", stateName: "ticket");

    public Task Save(Ticket ticket)
    {
        state.State = ticket;
        return state.WriteStateAsync();
    }

    public Task Delete() => state.ClearStateAsync();
}
