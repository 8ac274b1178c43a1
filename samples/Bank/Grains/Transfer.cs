namespace Bank.Grains;

/// <summary>An order to move money between two accounts of a branch.</summary>
/// <param name="Desk">Which of the branch's desks took the order.</param>
/// <param name="Number">The order's number at that desk, never used twice.</param>
/// <param name="From">The account that pays.</param>
/// <param name="To">The account that is paid.</param>
/// <param name="Amount">How much.</param>
[GenerateSerializer]
[Immutable]
[Alias("Bank.Transfer")]
public sealed record Transfer(
    [property: Id(0)] int Desk,
    [property: Id(1)] long Number,
    [property: Id(2)] int From,
    [property: Id(3)] int To,
    [property: Id(4)] long Amount);
