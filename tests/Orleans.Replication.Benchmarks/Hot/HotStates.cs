namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>Like <see cref="Storage.Account"/>, with batches.</summary>
[GenerateSerializer, Alias("BatchedAccount"), BatchedOperations]
internal sealed record BatchedAccount
{
    [Id(0)]
    public long Balance { get; set; }

    [Id(1)]
    public byte[] Details { get; set; } = [];

    [Operation]
    public void Open(int bytes) => Random.Shared.NextBytes(Details = new byte[bytes]);

    [Operation]
    public long Deposit(int amount) => Balance += amount;
}

[GenerateSerializer, Alias("Seat")]
internal sealed class Seat
{
    private const int SeatsInRow = 40;

    [Id(0)]
    public int Cents { get; set; }

    [Id(1)]
    public string? Customer { get; set; }

    public static string NameOf(int number) => $"R{(number / SeatsInRow) + 1}-{(number % SeatsInRow) + 1}";

    public static string DrawCustomer() => $"customer-{Random.Shared.Next(100_000)}";

    /// <summary>All seats start as booked, so that the state keeps its size.</summary>
    public static Dictionary<string, Seat> Many(int count) =>
        Enumerable.Range(0, count).ToDictionary(NameOf, _ => new Seat { Cents = 4500, Customer = DrawCustomer() });
}

/// <summary>A state of many objects. It costs far more to encode than an array of the same size.</summary>
[GenerateSerializer, Alias("Concert")]
internal sealed class Concert
{
    [Id(0)]
    public long Bookings { get; set; }

    [Id(1)]
    public Dictionary<string, Seat> Seats { get; set; } = [];

    [Operation]
    public void Open(int seats) => Seats = Seat.Many(seats);

    [Operation]
    public long Book(string seat, string customer)
    {
        Seats[seat].Customer = customer;
        return ++Bookings;
    }
}

/// <summary>Like <see cref="Concert"/>, with batches.</summary>
[GenerateSerializer, Alias("BatchedConcert"), BatchedOperations]
internal sealed class BatchedConcert
{
    [Id(0)]
    public long Bookings { get; set; }

    [Id(1)]
    public Dictionary<string, Seat> Seats { get; set; } = [];

    [Operation]
    public void Open(int seats) => Seats = Seat.Many(seats);

    [Operation]
    public long Book(string seat, string customer)
    {
        Seats[seat].Customer = customer;
        return ++Bookings;
    }
}
