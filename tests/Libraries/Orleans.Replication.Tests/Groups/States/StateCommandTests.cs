using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Tables;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Groups.States;

public sealed class StateCommandTests
{
    // Format, kind, length of the origin, body.
    [Theory]
    [InlineData("")]
    [InlineData("01")]
    [InlineData("0101")]
    [InlineData("03010000")]
    [InlineData("0109")]
    [InlineData("01010401")]
    [InlineData("010900")]
    [InlineData("010400")]
    [InlineData("0104000001")]
    [InlineData("010400FFFFFFFF7F")]
    [InlineData("01040000FFFFFFFF7F")]
    [InlineData("01040000010400")]
    [InlineData("010400000A")]
    [InlineData("0104000000FF")]
    [Trait("Takes", "medium")]
    public void Invalid_commands_are_refused_and_change_nothing(string payload)
    {
        using var services = new ServiceCollection().AddSerializer().BuildServiceProvider();
        var model = new TableModel(new StatesTable(new OperationRunner(services)));
        var key = StateKey.Encode(GrainId.Create("t", "k"), "s");
        Assert.Throws<UnreadableStateException>(() => model.Run(new Command(StatesTable.TableName, key, Convert.FromHexString(payload))));
        Assert.Empty(model.Dump());
    }
}
