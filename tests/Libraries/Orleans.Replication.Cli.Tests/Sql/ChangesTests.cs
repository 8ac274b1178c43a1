using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Cli.Tests.Sql;

[Trait("Takes", "medium")]
public sealed class ChangesTests
{
    private static readonly StateFeed<Agent> Agents = new("agents", grainType: "agent", stateName: "profile");

    [Fact]
    public async Task A_row_in_a_pipe_is_plain_json_in_ascii()
    {
        await using var silos = new SqlSilos(1, silo => SqlSilos.AddProviders(silo).AddStateFeed(Agents), []);
        await silos.InitializeAsync();
        await silos.Grains(0).GetGrain<IAgentGrain>(7).Put(new("jürgen"));
        string[] lines = [];

        await Eventually.HoldsAsync(ReadAsync, "the feed to be built", TestContext.Current.CancellationToken);

        Assert.Equal(["""{"_startsOver":true}""", """{"_key":7,"Email":"j\u00fcrgen"}"""], lines[..2]);

        async Task<bool> ReadAsync(CancellationToken _)
        {
            var result = await silos.RunAsync(OperatorRole.Reader, ["changes", "agents"], escapesJson: true);
            lines = result.Output.Split('\n');
            return result.Code == ExitCodes.Done;
        }
    }
}
