using CsCheck;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Apply;

/// <summary>Tests commands that run before the earlier entries are applied (SAFETY 25).</summary>
public sealed class PipelinedEvaluationTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public void The_entries_are_the_same_however_late_they_are_applied()
    {
        using Leader prompt = new(), late = new();
        var sequence = 0UL;
        var commands = Gen.Select(Gen.Byte[0, 4], Gen.Byte[0, 5], Gen.Bool);
        Gen.Select(commands.Array[1, 4], Gen.Int[0, 6]).Sample(
            (entry, underWay) =>
            {
                // A command with the last number is a repetition, and must get the first result.
                var encoded = Array.ConvertAll(entry, one => CommandFormat.EncodeApply(
                    1, one.Item3 && sequence > 0 ? sequence : ++sequence, sequence, Change(one.Item1, one.Item2)));
                Assert.Equal(prompt.Append(encoded, keeps: false), late.Append(encoded, keeps: true));
                prompt.ApplyAllBut(0);
                late.ApplyAllBut(underWay);
            },
            threads: 1,
            iter: 2000);
    }

    [Fact]
    public void The_entries_after_one_that_was_replaced_have_no_effect()
    {
        using var leader = new Leader();
        for (var sequence = 1UL; sequence <= 3; sequence++)
            leader.Append([CommandFormat.EncodeApply(1, sequence, 1, Change(key: 1, value: 2))], keeps: true);
        leader.UnderWay.Dequeue();
        leader.ApplyAllBut(0);
        Assert.Equal(1, leader.AppliedCommands);
    }

    private static Command Change(byte key, byte value) => new("listing", new[] { key }, new[] { value });

    /// <summary>Changes a record, and answers with all that it sees. The value 0 deletes, and 1 is rejected.</summary>
    private sealed class ListingTable : IReplicatedTable, IPipelinedTable
    {
        public string Name => "listing";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            if (context.Payload.Span[0] == 0)
                state.Delete(context.Key);
            else
                state.Put(context.Key, context.Payload.Span);
            var seen = state.Scan(default).Concat(state.ScanRange(new byte[] { 1 }, new byte[] { 3 }))
                .SelectMany(row => new[] { row.Key.Span[0], row.Value.Value.Span[0], (byte)row.Value.Version });
            return new(context.Payload.Span[0] != 1, seen.ToArray());
        }
    }

    private sealed class Leader : IDisposable
    {
        private readonly TemporaryState _state = new();
        private readonly EntryApplier _applier;
        private readonly CommandEvaluator _evaluator;
        private long _index;

        public Leader()
        {
            var options = new RaftGroupOptions { Voters = [], Tables = [new ListingTable()] };
            _applier = new(options, new(), new(options), _state.State);
            _evaluator = new(options, new(), new(options), _state.State);
            Append([CommandFormat.EncodeOpenSession(1)], keeps: false);
            ApplyAllBut(0);
        }

        public Queue<(long Index, byte[] Bytes)> UnderWay { get; } = [];

        public long AppliedCommands => _state.State.Position.Commands;

        public byte[] Append(byte[][] commands, bool keeps)
        {
            _evaluator.Begin(DateTimeOffset.UnixEpoch.AddSeconds(++_index - (_index % 3 * 2)));
            foreach (var command in commands)
                _evaluator.Run(CommandFormat.Decode(command));
            var entry = _evaluator.TakeEntry(keeps ? new LogEntryId(_index, 1) : null);
            UnderWay.Enqueue((_index, entry));
            return entry;
        }

        public void ApplyAllBut(int count)
        {
            while (UnderWay.Count > count && UnderWay.Dequeue() is var (index, bytes))
            {
                _applier.Apply(index, 1, bytes);
                _evaluator.OnApplied(index);
            }
        }

        public void Dispose() => _state.Dispose();
    }
}
