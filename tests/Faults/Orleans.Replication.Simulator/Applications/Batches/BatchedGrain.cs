namespace Orleans.Replication.Simulator.Applications;

[GenerateSerializer, Alias("BatchedNumbers"), BatchedOperations]
internal sealed class BatchedNumbers
{
    [Id(0)]
    public List<int> All { get; set; } = [];

    [Id(1)]
    public int Noise { get; set; }

    [Operation]
    public long Add(int number, OperationContext context = default)
    {
        All.Add(number);
        return context.Index;
    }

    [Operation]
    public long Stir() => Noise = Random.Shared.Next();

    [Operation]
    public long Spoil()
    {
        All.Add(Complaints.Spoiled);
        throw new InvalidOperationException("It fails halfway.");
    }
}

/// <summary>Adds each number in the middle of a batch. In two of three batches, an operation beside it throws.</summary>
[Replicated]
internal sealed class BatchedGrain([ReplicatedState("numbers")] IReplicatedState<BatchedNumbers> state) : Grain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        Task[] before = [DisturbAsync(throws: false), DisturbAsync(throws: false), DisturbAsync(throws: number % 3 == 1)];
        var adding = state.ApplyAsync(s => s.Add(number)).AsTask();
        Task[] after = [DisturbAsync(throws: number % 3 == 2), DisturbAsync(throws: false)];

        // Only the outcome of the addition is that of the call.
        await Task.WhenAny(Task.WhenAll([.. before, .. after]));
        return new(await adding);
    }

    public async Task<int[]> Read() => await state.ReadAsync(numbers => numbers.All.ToArray());

    private async Task DisturbAsync(bool throws) =>
        await (throws ? state.ApplyAsync(s => s.Spoil()) : state.ApplyAsync(s => s.Stir()));
}
