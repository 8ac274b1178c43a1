using CsCheck;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.DurableJournals;
using Orleans.Replication.Raft;
using Orleans.Replication.Tables;
using Orleans.Replication.Tests.Groups.Tables;

namespace Orleans.Replication.Journaling.Tests.Storage;

/// <summary>What the leader does with the commands of durable journals. A client may send anything.</summary>
public sealed class JournalSegmentTableTests
{
    private static readonly byte[] Key = SegmentKeys.Header("p", "журнал/1");

    private static readonly Command[] Good =
    [
        Command(new SegmentCommand.Write(Replaces: false, "json", new(new byte[] { 1, 2, 3 }))),
        Command(new SegmentCommand.Write(Replaces: true, "json", new(new byte[] { 4 }))),
        Command(new SegmentCommand.Delete()),
        Command(new SegmentCommand.Create(new Dictionary<string, string> { ["a"] = "b" })),
        Command(new SegmentCommand.Update(0, new Dictionary<string, string> { ["a"] = "c", ["я"] = "" }, ["b"])),
    ];

    [Fact]
    public void The_commands_of_the_provider_are_applied()
    {
        foreach (var command in Good)
            Assert.Equal(CommandStatus.Ok, new TableModel(new JournalSegmentTable()).Run(command).Status);
    }

    [Fact]
    public void Commands_that_are_truncated_of_a_later_format_or_for_other_keys_are_refused()
    {
        foreach (var command in Good)
        {
            Assert.False(TryRun(new(new JournalSegmentTable()), command with { Payload = command.Payload[..1] }));
            Assert.False(TryRun(new(new JournalSegmentTable()), command with { Payload = (byte[])[FieldWriter.Format + 1, .. command.Payload.Span[1..]] }));
            Assert.False(TryRun(new(new JournalSegmentTable()), command with { Key = SegmentKeys.Properties(Key) }));
            Assert.False(TryRun(new(new JournalSegmentTable()), command with { Key = SegmentKeys.Segment(Key, 0) }));
            Assert.False(TryRun(new(new JournalSegmentTable()), command with { Key = Array.Empty<byte>() }));
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public void Malformed_commands_are_refused_and_cause_no_other_error() => CommandMutations.Of(Good).List[1, 40].Sample(
        commands =>
        {
            var model = new TableModel(new JournalSegmentTable());
            foreach (var command in commands)
                TryRun(model, command);
        },
        iter: 2_000);

    private static Command Command(SegmentCommand change) => new(SegmentKeys.TableName, Key, change.Encode());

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
}
