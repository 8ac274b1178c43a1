namespace Orleans.Replication.Docs.Tests;

/// <summary>Runs the example of the consensus API.</summary>
[Trait("Takes", "long")]
public sealed class ConsensusExampleTests
{
    [Fact]
    public async Task The_example_prints_the_output_on_its_page()
    {
        const string Consensus = "docs/libraries/consensus.md";
        using var program = new ExampleProcess(new(Consensus, "RollbackAsync("));

        Assert.Equal(Page.Read(Consensus).CodeBlocks("text").Single().Code.Split('\n'), await program.RunToEndAsync());
    }
}
