using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Cli.Tests.Sql;

[Trait("Takes", "medium")]
public sealed class SiloRoleTests
{
    [Fact]
    public async Task A_table_is_read_from_a_silo_that_has_its_provider()
    {
        var started = 0;
        await using var silos = new SqlSilos(3, silo => AddRole(silo, hasAgents: Interlocked.Increment(ref started) == 2), []);
        await silos.InitializeAsync();
        var host = Enumerable.Range(0, 3).Single(silo => silos.Services(silo).GetService(typeof(AgentRole)) is not null);
        silos.Asked = (host + 1) % 3;
        await silos.Grains(host).GetGrain<IAgentGrain>(1).Put(new("ann"));
        await silos.Grains(host).GetGrain<ITicketGrain>("1").Put(new() { Assignee = 1 });

        Assert.Equal("1,ann", await silos.QueryAsync("SELECT t._key, Email FROM ticket t JOIN agent a ON a._key = Assignee"));
        Assert.Contains("agent,Email,VARCHAR", (await silos.SqlAsync("--tables", "--csv")).Output, StringComparison.Ordinal);

        await silos.StopAsync(host);
        var refused = await silos.SqlAsync("FROM agent", "--timeout", "10");

        Assert.Equal(ExitCodes.NotDone, refused.Code);
        Assert.Contains($"lacks the class {typeof(AgentGrain)}", refused.Error, StringComparison.Ordinal);
    }

    private static void AddRole(ISiloBuilder silo, bool hasAgents)
    {
        if (!hasAgents)
        {
            silo.Configure<GrainTypeOptions>(options => options.Classes.Remove(typeof(AgentGrain)));
            return;
        }

        silo.AddRaftGrainStorage("binary", options => options.UseBinarySerializer = true);
        silo.Services.Add(new(typeof(AgentRole), new AgentRole()));
    }

    private sealed class AgentRole;
}
