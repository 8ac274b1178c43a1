using CsCheck;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Tables;

/// <summary>What the leader does with commands that are good, or not. A client may send anything.</summary>
public sealed class ProviderTableTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public void The_tables_run_all_commands_of_the_providers()
    {
        foreach (var command in CommandSamples.All)
            Assert.NotEqual(CommandStatus.VersionMismatch, new TableModel(CommandSamples.Table(command.Table)).Run(command).Status);
    }

    [Theory, MemberData(nameof(CommandSamples.Tables), MemberType = typeof(CommandSamples))]
    [Trait("Takes", "long")]
    public void Random_commands_are_run_or_refused_as_unreadable_for_any_state(string name)
    {
        Command[] samples = [.. CommandSamples.All.Where(command => command.Table == name)];
        CommandMutations.Of(samples).List[1, 40].Sample(
            commands =>
            {
                var model = new TableModel(CommandSamples.Table(name));
                foreach (var command in commands)
                    TryRun(model, command);
            },
            iter: 2_000);
    }

    [Fact]
    public void Malformed_commands_and_commands_of_a_later_format_are_refused_and_change_nothing()
    {
        foreach (var command in Bad())
        {
            var model = new TableModel(CommandSamples.Table(command.Table));
            Assert.False(TryRun(model, command), $"{command.Table} {Convert.ToHexString(command.Key.Span)} {Convert.ToHexString(command.Payload.Span)}");
            Assert.Empty(model.Dump());
            Assert.False(CommandSamples.Table(command.Table).RunsOnFullDisk(command.Key.Span, command.Payload));
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Mutated_commands_of_a_client_leave_the_replica_in_service_and_all_records_readable()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        var (ran, refused) = (0, 0);
        await CommandMutations.Of([.. CommandSamples.All.Where(command => CommandSamples.Table(command.Table) is IRemoteTable)]).SampleAsync(
            async command =>
            {
                try
                {
                    await use.Group.ProposeAsync(command, Cancelled);
                    Interlocked.Increment(ref ran);
                }
                catch (OperationRejectedException)
                {
                    Interlocked.Increment(ref refused);
                }
            },
            iter: 1_500);
        Assert.True(ran > 100 && refused > 100, $"{ran} commands were run, {refused} were refused.");
        Assert.Null(member.Group.GetStatus().Fault);

        // The providers can read everything that is stored now.
        await member.CreateMembershipTable(CommandSamples.ClusterId).ReadAllAsync(Cancelled);
        await member.CreateReminderTable(CommandSamples.ServiceId).ReadRows(0, 0);
        await member.CreateGrainDirectory(CommandSamples.Provider).Lookup(CommandSamples.Grain);
        Assert.Equal(CommandStatus.Ok, (await use.Group.ProposeAsync(CommandSamples.All.First(command => command.Table == GrainStorageTable.TableName), Cancelled)).Status);
    }

    [Fact]
    public async Task Clients_cannot_use_tables_that_are_not_for_clients()
    {
        await using var group = await TestGroup.StartAsync(1, new() { Reminders = new ClosedTable() });
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        foreach (var table in new[] { StreamPositionTable.TableName, ReminderStateTable.TableName, StatesTable.TableName })
        {
            await Assert.ThrowsAsync<ArgumentException>(async () => await use.Group.ProposeAsync(new Command(table, new byte[] { 1 }, StreamPositionTable.Encode(1)), Cancelled));
            await Assert.ThrowsAsync<ArgumentException>(async () => await use.Group.ReadAsync(table, [RecordRange.Prefix(default)], Cancelled));
        }

        var missing = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await use.Group.ProposeAsync(new Command("durable-journals", new byte[] { 1 }, new byte[] { 1 }), Cancelled));
        Assert.Contains("has no table 'durable-journals'", missing.Message, StringComparison.Ordinal);
        Assert.Null(member.Group.GetStatus().Fault);
    }

    private static bool TryRun(TableModel model, Command command)
    {
        try
        {
            model.Run(command);
            return true;
        }
        catch (UnreadableStateException)
        {
            return false;
        }
    }

    private static IEnumerable<Command> Bad()
    {
        foreach (var good in CommandSamples.All)
        {
            yield return good with { Payload = Array.Empty<byte>() };
            yield return good with { Payload = (byte[])[(byte)(good.Payload.Span[0] + 1), .. good.Payload.Span[1..]] };
            yield return good with { Key = Array.Empty<byte>() };
            yield return good with { Key = (byte[])[0xFF, 0xFF, .. good.Key.Span] };
            yield return good with { Key = new byte[FieldWriter.MaxKeyBytes + 1] };
        }

        // Keys of other records of the same table, and the beginning of the keys of a whole service.
        var state = TransactionStateTable.Header("p", CommandSamples.Grain, "state");
        var change = new TransactionalChange(default, [], null, null);
        yield return new(TransactionStateTable.TableName, TransactionStateTable.Prepared(state, 1), change.Encode());
        yield return new(TransactionStateTable.TableName, TransactionStateTable.Prepared(state, 0x0101), change.Encode());
        yield return new(TransactionStateTable.TableName, TransactionStateTable.Committed(state), change.Encode());
        yield return new(TransactionStateTable.TableName, state, (change with { AbortAfter = -2 }).Encode());
        yield return new(JournalTable.TableName, JournalTable.Event(JournalTable.Header("p", CommandSamples.Grain), 0x0101), JournalCommand.Clear);
        yield return new(ReminderStateTable.TableName, ReminderStateTable.OfGrain("s", CommandSamples.Grain), ReminderRecord.RemoveAll);
        yield return new(StreamPositionTable.TableName, StreamPositionTable.Queue("p", 1, 1), StreamPositionTable.Encode(-1));
        yield return new(ShardTable.TableName, ShardTable.Key("orders"), ShardTable.Encode(ShardMap.Create(0, 3)));
        yield return new(ShardTable.TableName, ShardTable.Key("orders"), ShardTable.Encode(ShardMap.Create(2, 2)));
        yield return new(ShardTable.TableName, ShardTable.Key("orders"), ShardTable.Encode(new(3, [new(["a", "a"], "a", Genesis: null)])));

        // Values that no silo could read.
        foreach (var ticks in new[] { -1, long.MaxValue })
        {
            var reminder = FieldWriter.Record().Byte((byte)ReminderRecordKind.Reminder).Int64(ticks).Int64(1).ToArray();
            yield return new(ReminderStateTable.TableName, ReminderStateTable.Key("s", CommandSamples.Grain, "wake"), reminder);
        }

        var register = new DirectoryCommand.Register(new(CommandSamples.Silo, default, 0), null);
        yield return new(DirectoryStateTable.TableName, DirectoryStateTable.Entry("p", CommandSamples.Grain), register.Encode());
        var (keys, write) = (new MembershipKeys("c"), new MembershipCommand.Write("c", new() { SiloAddress = CommandSamples.Silo, Status = (SiloStatus)99 }, 0, 1, string.Empty));
        yield return new(MembershipStateTable.TableName, keys.Version, write.Encode());
        yield return new(MembershipStateTable.TableName, keys.Version, (write with { Entry = new() { SiloAddress = CommandSamples.Silo }, TableVersion = -1 }).Encode());
        yield return new(MembershipStateTable.TableName, keys.Heartbeat(CommandSamples.Silo), (write with { Entry = new() { SiloAddress = CommandSamples.Silo } }).Encode());
        yield return new(MembershipStateTable.TableName, keys.Version, new MembershipCommand.RemoveAll("another").Encode());
        yield return new(MembershipStateTable.TableName, keys.Version, FieldWriter.Record().Text("c").Byte(2).Text("nowhere").Time(default).ToArray());
    }

    /// <summary>In place of a table: one of an application's own.</summary>
    private sealed class ClosedTable : IReplicatedTable
    {
        public string Name => ReminderStateTable.TableName;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => CommandOutcome.Ok();
    }
}
