namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary>A step cannot refuse unnoticed with a result that the transaction does not understand.</summary>
public sealed class IgnoredResultTests
{
    private static readonly StateReference<Payer> Ann = new(GrainId.Create("payer", "ann"), "purse");
    private static readonly DictionaryReference<int, int> Items = new(Ann.Grain, "items");

    public enum Payment
    {
        Paid,
        TooPoor,
    }

    [Fact]
    public void A_result_that_may_be_a_refusal_must_be_taken()
    {
        var transaction = new GroupTransaction();
        Action[] steps =
        [
            () => transaction.Apply(Ann, payer => payer.Pay()),
            () => transaction.Apply(Ann, payer => payer.PayOrExplain()),
            () => transaction.Apply(Ann, payer => payer.PayOrNull()),
            () => transaction.Apply(Ann, payer => payer.PayAsCopy()),
            () => transaction.Apply(Ann, new Returns<Payment>()),
            () => transaction.Apply(Ann, new Returns<bool?>()),
            () => transaction.Apply(Ann, new Returns<(bool, string)>()),
            () => transaction.Apply(Items, new Returns<object>()),
        ];

        Assert.All(steps, step => Assert.Contains("'out _'", Assert.Throws<ArgumentException>(step).Message, StringComparison.Ordinal));
        Assert.Equal(0, transaction.Parts);
    }

    [Fact]
    public async Task Nothing_a_number_and_a_discarded_result_are_committed()
    {
        var transaction = new GroupTransaction().Apply(Ann, payer => payer.Touch()).Apply(Ann, payer => payer.Left())
            .Apply(Ann, new Returns<long>()).Apply(Items, new Returns<ValueTuple>())
            .Apply(Ann, payer => payer.Pay(), out _).Apply(Ann, payer => payer.PayAsCopy(), out _).Apply(Items, new Returns<string>(), out _);

        Assert.True((await new InMemoryReplicationGroup().TransactAsync(transaction)).Committed);
    }

    [GenerateSerializer, Alias("IgnoredResult.Payer")]
    public sealed class Payer
    {
        [Id(0)] public decimal Cents { get; set; }

        [Operation] public void Touch() => Cents++;

        [Operation] public decimal Left() => Cents;

        [Operation] public Payment Pay() => Cents < 500 ? Payment.TooPoor : Payment.Paid;

        [Operation] public string? PayOrExplain() => Cents < 500 ? "too poor" : null;

        [Operation] public decimal? PayOrNull() => Cents < 500 ? null : Cents;

        [Operation] public OperationResult<Payer, Payment> PayAsCopy() => (this, Pay());
    }

    [GenerateSerializer, Alias("IgnoredResult.Returns`1")]
    public sealed record Returns<T> : IReplicatedOperation<Payer, T>, IDictionaryOperation<int, int, T>
    {
        public OperationResult<Payer, T> Apply(Payer state, in OperationContext context) => (state, default!);

        public T Apply(IDictionaryItems<int, int> items, in OperationContext context) => default!;
    }
}
