using System.Text;
using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Apply;

/// <summary>Tests how the leader runs commands and writes log entries, and how a replica stores them. Works without a group, one entry at a time.</summary>
public sealed class EvaluationTests : IDisposable
{
    private static readonly RaftGroupOptions Options = new() { Voters = [], Tables = [new KeyValueTable()] };

    private readonly SettingsTable _settings = new();
    private readonly TemporaryState _state = new();
    private readonly Results _results = new();
    private readonly EntryApplier _applier;
    private long _index;

    public EvaluationTests()
    {
        _applier = new EntryApplier(Options, _settings, new VersionTable(Options), _state.State) { Listener = _results };
        Apply(Evaluate(CommandFormat.EncodeOpenSession(1)));
    }

    public void Dispose() => _state.Dispose();

    [Fact]
    public void A_command_sees_the_changes_of_earlier_commands_in_the_same_entry()
    {
        Apply(Evaluate(Of(1, KeyValueTable.Put("key", "a", 0)), Of(2, KeyValueTable.Put("key", "b", 2)), Of(3, KeyValueTable.Put("key", "c", 2)), Of(4, KeyValueTable.Add("n"))));
        Assert.Equal([CommandStatus.Ok, CommandStatus.Ok, CommandStatus.VersionMismatch, CommandStatus.Ok], _results.Of(1, 2, 3, 4));
        Assert.Equal("b", Read("key"));
    }

    /// <summary>A leader that has lost and regained its leadership may have run commands before it received the entries of another leader.</summary>
    [Fact]
    public void An_entry_has_no_effect_if_its_commands_ran_on_another_state()
    {
        var early = Evaluate(Of(1, KeyValueTable.Put("key", "early")));
        Apply(Evaluate(Of(2, KeyValueTable.Put("key", "first"))));
        Apply(early);
        Assert.Equal("first", Read("key"));
        Assert.Equal([null], _results.Of(1));

        // The command is proposed again, and has an effect then.
        Apply(Evaluate(Of(1, KeyValueTable.Put("key", "again"))));
        Assert.Equal("again", Read("key"));
    }

    [Fact]
    public void A_repeated_command_returns_its_first_result_and_changes_nothing()
    {
        Apply(Evaluate(Of(1, KeyValueTable.Add("n")), Of(1, KeyValueTable.Add("n"))));
        Apply(Evaluate(Of(1, KeyValueTable.Add("n"))));
        Assert.Equal(1, BitConverter.ToInt64(Find("n")!.Value.Value.Span));
        Apply(Evaluate(Of(2, KeyValueTable.Add("n"), floor: 2), Of(1, KeyValueTable.Add("n"))));
        Assert.Equal(2, BitConverter.ToInt64(Find("n")!.Value.Value.Span));
        Assert.Contains((1UL, 1UL), _results.Unknown);
    }

    [Fact]
    public void An_entry_without_commands_does_not_affect_the_next_entry()
    {
        var next = Evaluate(Of(1, KeyValueTable.Put("key", "a")));
        Apply(Evaluate());
        Apply(next);
        Assert.Equal("a", Read("key"));
    }

    [Fact]
    public void Later_commands_use_the_corrected_time()
    {
        var corrected = DateTimeOffset.UnixEpoch.AddYears(-1);
        Apply(Evaluate(Of(1, KeyValueTable.Add("n")), Of(2, SettingsTable.SetTime(corrected)), Of(3, KeyValueTable.Add("n"))));
        Assert.Equal([CommandStatus.Ok, CommandStatus.Ok, CommandStatus.Ok], _results.Of(1, 2, 3));
        Assert.Equal(corrected, _state.State.Position.Time);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_watch_that_starts_while_an_entry_is_applied_misses_no_change()
    {
        var watches = _state.State.Watches;
        byte[] key = [.. StateKeys.Table("kv"), .. "key"u8];
        for (var i = 1UL; i <= 20; i++)
        {
            // Storing a large record takes some time.
            var entry = Evaluate(Of(i, KeyValueTable.Put("key", i + new string('x', 4 << 20)), floor: i));
            var before = Find("key")?.Version;
            var last = watches.Add(key);
            var applying = Task.Run(() => Apply(entry));

            // Find the last watch whose caller still read the old record. It must report the change.
            for (var next = watches.Add(key); Find("key")?.Version == before; next = watches.Add(key))
            {
                last.Dispose();
                last = next;
            }

            await applying;
            Assert.True(last.WaitAsync(CancellationToken.None).AsTask().IsCompletedSuccessfully, $"The watch has missed change {i}.");
        }
    }

    [Fact]
    public async Task An_entry_signals_only_the_watches_of_its_own_changes()
    {
        Apply(Evaluate(Of(1, KeyValueTable.Put("key", "a"))));
        using var watch = _state.State.Watches.Add([.. StateKeys.Table("kv"), .. "key"u8]);
        Apply(Evaluate(Of(2, KeyValueTable.Put("other", "b"))));
        var waiting = watch.WaitAsync(CancellationToken.None).AsTask();
        Assert.False(waiting.IsCompleted);
        Apply(Evaluate(Of(3, KeyValueTable.Put("key", "c"))));
        await waiting.WaitAsync(TimeSpan.FromSeconds(30));
    }

    [Fact]
    public void A_small_change_of_a_large_record_creates_a_small_entry()
    {
        var value = new StringBuilder(new string('x', 1 << 20));
        Apply(Evaluate(Of(1, KeyValueTable.Put("key", value.ToString()))));
        value[500_000] = 'y';
        value.Insert(500_001, "inserted");
        var entry = Evaluate(Of(2, KeyValueTable.Put("key", value.ToString()), floor: 2));
        Assert.InRange(entry.Length, 1, 1_000);
        Apply(entry);
        Assert.Equal(value.ToString(), Read("key"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public void Random_commands_give_the_same_records_as_a_dictionary()
    {
        var values = Gen.OneOf(Gen.String[Gen.Char['a', 'c'], 0, 20], Gen.Select(Gen.Int[3_000, 40_000], Gen.Int[0, 3_000], Gen.Char['a', 'z'], (length, at, other) =>
            new StringBuilder(new string('x', length)) { [at % length] = other }.ToString()));
        var commands = Gen.Select(Gen.Int[0, 3], Gen.OneOf(Gen.Const("p"), Gen.Const("p"), Gen.Const("d"), Gen.Const("r"), Gen.Const("x")), values);
        var sequence = 0UL;
        commands.Array[0, 8].Array[1, 8].Sample(
            entries =>
            {
                var model = Enumerable.Range(0, 4).ToDictionary(key => "key-" + key, key => Read("key-" + key));
                foreach (var entry in entries)
                {
                    Apply(Evaluate([.. entry.Select(command => Of(++sequence, CommandOf(command), floor: sequence))]));
                    foreach (var (key, kind, value) in entry)
                    {
                        if (kind is "p" or "d")
                            model["key-" + key] = kind == "p" ? value : null;
                    }
                }

                return model.All(record => Read(record.Key) == record.Value);
            },
            threads: 1,
            iter: 200);

        static Command CommandOf((int Key, string Kind, string Value) command) => command.Kind switch
        {
            "p" => KeyValueTable.Put("key-" + command.Key, command.Value),
            "d" => KeyValueTable.Delete("key-" + command.Key),
            "r" => KeyValueTable.Refuse("key-" + command.Key),
            _ => KeyValueTable.Throw("key-" + command.Key),
        };
    }

    /// <summary>Encodes a command for the session that the constructor has opened. Its id is 1.</summary>
    private static byte[] Of(ulong sequence, in Command command, ulong floor = 1) => CommandFormat.EncodeApply(1, sequence, floor, command);

    private byte[] Evaluate(params byte[][] commands)
    {
        var evaluator = new CommandEvaluator(Options, _settings, new VersionTable(Options), _state.State);
        evaluator.Begin(DateTimeOffset.UnixEpoch);
        foreach (var command in commands)
            evaluator.Run(CommandFormat.Decode(command));
        return evaluator.TakeEntry();
    }

    private void Apply(byte[] entry) => _applier.Apply(++_index, 1, entry);

    private StateRecord? Find(string key) => new TableReader(_state.State, StateKeys.Table("kv")).TryGet(Encoding.UTF8.GetBytes(key), out var record) ? record : null;

    private string? Read(string key) => Find(key) is { } record ? Encoding.UTF8.GetString(record.Value.Span) : null;

    private sealed class Results : IAppliedCommands
    {
        private readonly Dictionary<ulong, CommandStatus> _applied = [];

        public List<(ulong Session, ulong Sequence)> Unknown { get; } = [];

        public CommandStatus?[] Of(params ulong[] sequences) => [.. sequences.Select(sequence => _applied.TryGetValue(sequence, out var status) ? status : (CommandStatus?)null)];

        public void OnSessionOpened(ulong nonce, ulong session)
        {
        }

        public void OnApplied(ulong session, ulong sequence, in CommandResult result) => _applied[sequence] = result.Status;

        public void OnSessionUnknown(ulong session, ulong sequence) => Unknown.Add((session, sequence));
    }
}
