using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Numerics;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Orleans.Replication.Raft.Tests.Consensus;

/// <summary>A value of a consensus comes back as it was committed, or its loss is reported.</summary>
public sealed class AgreedValuesTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public void A_certain_loss_is_refused_if_strict_and_otherwise_warns_once()
    {
        AssertLost(new Pins { Names = { "a" } }, "Pins.Names");
        AssertLost(new Message { Text = "hello" }, "Message.Text");
        AssertLost(new Account().Deposit(40), "Account.Balance");
        AssertLost(new Box<(int, int)>((3, 0)), "ValueTuple.Item1");
        AssertLost(new Box<(int, int)?>((0, 9)), "ValueTuple.Item2");
        AssertLost(new Box<Shape>(new Circle(2)), "A Circle is read as a Shape");
        AssertLost<Animal>(new Cat(), "A Cat is read as a Animal");
        AssertLost<Step>(new Reset(), "A Reset is read as a Step");
        AssertLost(new Box<Stack<int>>(new([1, 2])), "reverse order");
        AssertLost(new Box<ImmutableStack<int>>([1, 2]), "reverse order");
        AssertLost(new Box<BigInteger>(7), "BigInteger.");
        AssertLost(new Dictionary<string, Pins[]> { ["a"] = [new(), new() { Names = { "b" } }] }, "Pins.Names");
    }

    [Fact]
    public void A_possible_loss_only_warns()
    {
        Assert.Contains("Cached.Sum", Assert.Single(WarningsOf(new Cached { Items = [1], Sum = 1 }, isStrict: true)));
        Assert.Contains("Cached.Note", Assert.Single(WarningsOf(new Cached { Note = "a" }, isStrict: true)));
        Assert.Contains("Derived.Twice", Assert.Single(WarningsOf(new Derived(2) with { Value = 3 }, isStrict: true)));
    }

    [Fact]
    public void A_value_that_comes_back_causes_no_warning()
    {
        AssertKept(new Pins());
        AssertKept(new Account());
        AssertKept(new Derived(2));
        AssertKept(new Box<Point?>(new(1, 2)));
        AssertKept(new Box<Animal[]>([new Dog(3), new Animal()]));
        AssertKept(new Box<Stack<int>>(new([1])));
        AssertKept(new Included { Field = 2, Names = { "a" }, Scratch = 5 });
        AssertKept(new Box<KeyValuePair<string, decimal>>(new("a", 1.10m)));
        AssertKept(new ConcurrentDictionary<string, int>(Enumerable.Range(0, 200).ToDictionary(i => $"k{i}")));
    }

    /// <summary>The <c>Equals</c> of a record with a link to its parent would overflow the stack.</summary>
    [Fact]
    public void The_check_does_not_call_the_Equals_of_the_application()
    {
        var root = new Tree { Children = [new()] };
        root.OnDeserialized();

        AssertKept(root);
    }

    [Fact]
    public void Own_options_need_no_resolver_and_stay_changeable()
    {
        var options = new JsonSerializerOptions { IncludeFields = true };
        var codec = new JsonConsensusCodec<(int, int)>(options);
        var bytes = new CheckedCodec<(int, int)>(codec, isStrict: true, _ => true).Encode((3, 9));
        Assert.Equal((3, 9), codec.Decode(bytes));
        Assert.False(options.IsReadOnly);
    }

    [Theory]
    [InlineData("""{"Value":1,"Owner":null}""")]
    [InlineData("{}")]
    [InlineData("""{"Value":-1}""")]
    public void An_unreadable_revision_says_that_it_was_made(string json)
    {
        var codec = new CheckedCodec<Limit>(new JsonConsensusCodec<Limit>(), isStrict: false, _ => true);
        var record = new RevisionRecord(RevisionKind.State, default, System.Text.Encoding.UTF8.GetBytes(json));
        var error = Assert.Throws<UnreadableRevisionException>(() => codec.Decode(7, record));
        Assert.Equal(7, error.Revision);
        Assert.Contains("was made", error.Message);
    }

    [Fact]
    public async Task A_result_that_cannot_be_decoded_is_refused_without_the_option()
    {
        await using var cluster = await ConsensusCluster<OpLogConsensus<Limit, Lower>, Limit>.StartAsync(
            1, _ => new("limit", new(5)) { StrictValues = false });
        var limit = cluster.All.Single();
        await Assert.ThrowsAsync<CommandFailedException>(async () => await limit.CommitOpAsync(new Lower(9), Cancelled));
        Assert.Equal(4, (await limit.CommitOpAsync(new Lower(1), Cancelled)).State.Value);
    }

    [Fact]
    public async Task A_default_consensus_refuses_each_way_to_a_loss_and_stays_consistent()
    {
        await using var cluster = await ConsensusCluster<OpLogConsensus<Pins, Pin>, Pins>.StartAsync(
            1, _ => new("pins", new()));
        var pins = cluster.All.Single();
        var lossy = new Pins { Names = { "a" } };
        await pins.CommitStateAsync(new(), Cancelled);

        await Assert.ThrowsAsync<ArgumentException>(async () => await pins.CommitStateAsync(lossy, Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await pins.RollbackToAsync(lossy, Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await pins.CommitOpAsync(new Pin { Name = "b" }, Cancelled));
        var error = await Assert.ThrowsAsync<CommandFailedException>(async () => await pins.CommitOpAsync(new Pin(), Cancelled));

        Assert.Contains("Pins.Names", error.Message);
        Assert.Equal(1, (await pins.GetLogHeadAsync(Cancelled)).Revision);
    }

    private static void AssertKept<T>(T value) => Assert.Empty(WarningsOf(value, isStrict: true));

    private static void AssertLost<T>(T value, string text)
    {
        Assert.Contains(text, Assert.Throws<ArgumentException>(() => WarningsOf(value, isStrict: true)).Message);
        var warnings = WarningsOf(value, isStrict: false);
        Assert.Contains(text, warnings[0]);
        Assert.Distinct(warnings);
    }

    /// <summary>Encodes a value twice. The bytes must be those of plain JSON, which earlier releases read.</summary>
    private static List<string> WarningsOf<T>(T value, bool isStrict)
    {
        List<string> warnings = [];
        var codec = new CheckedCodec<T>(new JsonConsensusCodec<T>(), isStrict, text =>
        {
            warnings.Add(text);
            return true;
        });
        codec.Encode(value);
        Assert.Equal(JsonSerializer.SerializeToUtf8Bytes(value, JsonSerializerOptions.Strict), codec.Encode(value).ToArray());
        return warnings;
    }

    private sealed record Box<T>(T Value);

    private readonly record struct Point(int X, int Y);

    private record Shape;

    private sealed record Circle(int Radius) : Shape;

    [JsonDerivedType(typeof(Dog), "dog"), JsonDerivedType(typeof(Cat))]
    private record Animal;

    private sealed record Dog(int Age) : Animal;

    private sealed record Cat : Animal;

    private class Step
    {
        protected virtual int Next(int value) => value + 1;
    }

    private sealed class Reset : Step
    {
        protected override int Next(int value) => 0;
    }

    private sealed class Pins
    {
        public List<string> Names { get; } = [];
    }

    private sealed class Pin : IConsensusOperation<Pins>
    {
        public string Name = "a";

        public Pins ApplyTo(Pins state, in ApplyContext context) => new() { Names = { Name } };
    }

    private sealed class Message
    {
        public string? Text;
    }

    private sealed class Account
    {
        [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
        public int Balance { get; private set; }

        public Account Deposit(int amount) => new() { Balance = Balance + amount };
    }

    private sealed class Cached
    {
        public int? Sum;

        public int[] Items { get; set; } = [];

        internal string? Note { get; set; }
    }

    private sealed record Derived(int Value)
    {
        public int Twice { get; } = 2 * Value;
    }

    private sealed class Included
    {
        [JsonInclude]
        public int Field;

        [JsonIgnore]
        public int Scratch;

        [JsonObjectCreationHandling(JsonObjectCreationHandling.Populate)]
        public List<string> Names { get; } = [];
    }

    private sealed record Limit(int Value)
    {
        public int Value { get; init; } = Value >= 0 ? Value : throw new ArgumentOutOfRangeException(nameof(Value));
    }

    private sealed record Lower(int By) : IConsensusOperation<Limit>
    {
        public Limit ApplyTo(Limit state, in ApplyContext context) => state with { Value = state.Value - By };
    }

    public sealed record Tree : IJsonOnDeserialized
    {
        public List<Tree> Children { get; set; } = [];

        internal Tree? First { get; private set; }

        public void OnDeserialized() => First = Children.FirstOrDefault();

        public bool Equals(Tree? other) => throw new InsufficientExecutionStackException();

        public override int GetHashCode() => 0;
    }
}
