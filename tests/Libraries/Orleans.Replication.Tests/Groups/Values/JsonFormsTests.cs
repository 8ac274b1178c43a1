using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Runtime.Serialization;
using System.Text;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>What JSON stores from cluster version 9 on, beside the records before it.</summary>
public sealed class JsonFormsTests : IDisposable
{
    private static readonly HashSet<string> Premium = ["ads-off", "export"];

    private readonly OrdinaryCodeTests.Entries _log = new();
    private readonly OrleansJsonSerializerOptions _options = new();
    private readonly LoggerFactory _loggers;

    public JsonFormsTests() => _loggers = new([_log]);

    private JsonGrainStorageSerializer Stock => field ??= new(new(Options.Create(_options)));

    private IGrainStorageSerializer Ours => field ??= Create(new(_loggers));

    public void Dispose()
    {
        _loggers.Dispose();
        _log.Dispose();
    }

    [Fact]
    public void A_later_initial_value_does_not_replace_a_stored_default()
    {
        _options.JsonSerializerSettings.TypeNameHandling = TypeNameHandling.None;

        var read = Ours.Deserialize<LaterChoices>(Ours.Serialize(new Choices()))!;

        Assert.Equal((false, 0, 0m, null, null), (read.Notify, read.Tries, read.Credit, read.Limit, read.Plan));
        Assert.Equal((DayOfWeek.Sunday, Guid.Empty, default(DateTime), default(DateOnly)), (read.Day, read.Key, read.At, read.On));
    }

    [Fact]
    public void A_null_replaces_the_initial_text_only_in_a_new_record()
    {
        Assert.Null(ReadBack(new LaterChoices { Plan = null! }).Plan);
        Assert.Equal("trial", Ours.Deserialize<LaterChoices>(new BinaryData("""{"Plan":null}"""))!.Plan);
    }

    [Fact]
    public void A_default_that_code_or_an_attribute_could_refuse_is_left_out() =>
        Assert.DoesNotMatch("Checked|Named|Demanded|Skipped", Ours.Serialize(new Guarded()).ToString());

    [Fact]
    public void A_class_that_reads_the_same_without_a_mark_has_none()
    {
        var order = new Order { Lines = [new("tea", 1)] };

        Assert.Equal(Stock.Serialize(order).ToString(), Ours.Serialize(order).ToString());
    }

    [Fact]
    public void Private_and_get_only_members_come_back_without_a_warning()
    {
        var account = Account.Used();

        var read = ReadBack(account);

        Assert.Equal(account.Show(), read.Show());
        Assert.Empty(_log);
    }

    [Fact]
    public void They_come_back_in_a_class_whose_constructor_has_parameters()
    {
        var read = ReadBack(new Ticket("a").Use());

        Assert.Equal(("a", 7, "x"), (read.Name, read.Uses(), string.Concat(read.Notes)));
    }

    [Fact]
    public void A_field_that_a_getter_returns_is_stored_once() =>
        Assert.DoesNotMatch("_lines|_points|_cache", Ours.Serialize(Account.Used()).ToString());

    [Fact]
    public void An_earlier_record_reads_as_before()
    {
        var account = Account.Used();
        var record = Ours.SerializeFormer(account);

        var read = Ours.Deserialize<Account>(record)!;

        Assert.NotEqual(account.Key, read.Key);
        Assert.Equal(0, read.Points);
        Assert.Equal(["read", "post"], Ours.Deserialize<Member>(Ours.SerializeFormer(Member.Restricted()))!.Rights);
        Assert.Equal([1, 2], Ours.Deserialize<Stack<int>>(Ours.SerializeFormer(new Stack<int>([1, 2])))!);
    }

    [Fact]
    public void A_collection_gets_only_its_stored_items_and_keeps_its_comparer()
    {
        var read = ReadBack(Member.Restricted());

        Assert.Equal(["read"], read.Rights);
        Assert.Equal(["b"], read.Limits.Keys);
        Assert.Equal([2], read.Steps);
        Assert.True(read.Rights.Contains("READ") && read.Limits.ContainsKey("B"));
        Assert.Empty(_log);
    }

    [Fact]
    public void A_set_keeps_its_comparer_in_a_class_whose_constructor_has_parameters()
    {
        var ticket = new Ticket("a");
        ticket.Tags.Remove("new");
        ticket.Tags.Add("paid");

        var read = ReadBack(ticket);

        Assert.Equal(["paid"], read.Tags);
        Assert.Contains("PAID", read.Tags);
    }

    [Fact]
    public void A_set_that_a_setter_takes_from_elsewhere_is_not_emptied()
    {
        var read = ReadBack(new Subscription { Plan = "premium", Features = ["export"] });

        Assert.Equal(["export"], read.Features);
        Assert.Equal(["ads-off", "export"], Premium);
    }

    [Theory]
    [InlineData(TypeNameHandling.All)]
    [InlineData(TypeNameHandling.Auto)]
    [InlineData(TypeNameHandling.None)]
    public void A_stack_keeps_its_order(TypeNameHandling names)
    {
        _options.JsonSerializerSettings.TypeNameHandling = names;
        var editor = new Editor
        {
            Undo = new([1, 2]),
            Shared = new([1, 2]),
            Fixed = ImmutableStack.Create(1, 2),
            ByFile = { ["a"] = new([new([1, 2]), new([3])]) },
        };

        var read = ReadBack(editor);

        Assert.All<IEnumerable<int>>([read.Undo, read.Shared, read.Fixed, editor.Undo], stack => Assert.Equal([2, 1], stack));
        Assert.Equal([3, 2, 1], read.ByFile["a"].SelectMany(stack => stack));
        Assert.Equal([2, 1], ReadBack(editor.Undo));
    }

    [Fact]
    public void A_class_that_reverses_its_stack_itself_stays_right() =>
        Assert.Equal([2, 1], ReadBack(new RepairedEditor { Undo = new([1, 2]) }).Undo);

    [Theory]
    [InlineData("""{"$exact":true}""", true)]
    [InlineData("""{"a":[{ "$exact" : true }]}""", true)]
    [InlineData("""{"a":"$exact"}""", false)]
    [InlineData("""{"a":"{\"$exact\":true}"}""", false)]
    [InlineData("""{"a\"$exact":true,"b$exact":true}""", false)]
    public void Only_a_member_is_a_mark(string json, bool isMarked) => Assert.Equal(isMarked, ExactMark.IsIn(Encoding.UTF8.GetBytes(json)));

    [Fact]
    public void A_migration_out_warns_only_of_what_the_writer_of_Orleans_would_lose()
    {
        var moving = Create(new(_loggers) { IsMovingOut = true });

        object[] values = [Account.Used(), Member.Restricted(), new Editor(), new LaterChoices { Plan = null! }, new JsonCorrectionTests.Prices()];
        Array.ForEach(values, value => moving.Serialize(value));

        Assert.All(
            "Editor.Undo Prices.All".Split(' '),
            name => Assert.NotEmpty(_log.Of(LogLevel.Warning, $"{name} can be misread after the migration out")));
        Assert.Empty(_log.Of(LogLevel.Warning, "Choices."));
    }

    [Fact]
    public async Task The_revert_of_a_null_brings_its_mark_along()
    {
        var good = Ours.Serialize(new LaterChoices { Plan = null! }).ToMemory();
        var bad = Ours.Serialize(new LaterChoices { Plan = "gold" }).ToMemory();
        var merge = new MemberMerge([new MemberNames { Names = { "Plan" } }], new(isJson: true));

        var reverted = await merge.RunAsync(good, bad, bad, TestContext.Current.CancellationToken);

        Assert.Null(Ours.Deserialize<LaterChoices>(new BinaryData(reverted!.Value))!.Plan);
        Assert.DoesNotContain(ExactMark.Name, ValueTree.Of(good).Names);
    }

    private IGrainStorageSerializer Create(JsonAdvice advice) => JsonContracts.AddTo(Stock, new(_loggers), advice);

    private T ReadBack<T>(T value) => Ours.Deserialize<T>(Ours.Serialize(value))!;

    internal sealed class Choices
    {
        public bool Notify { get; set; }

        public int Tries { get; init; }

        public decimal Credit { get; set; }

        public int? Limit { get; set; }

        public string? Plan { get; set; }

        public DayOfWeek Day { get; set; }

        public Guid Key { get; set; }

        public DateTime At { get; set; }

        public DateOnly On { get; set; }
    }

    internal sealed class LaterChoices
    {
        public bool Notify { get; set; } = true;

        public int Tries { get; init; } = 3;

        public decimal Credit { get; set; } = 5;

        public int? Limit { get; set; } = 5;

        public string Plan { get; set; } = "trial";

        public DayOfWeek Day { get; set; } = DayOfWeek.Monday;

        public Guid Key { get; set; } = Guid.NewGuid();

        public DateTime At { get; set; } = DateTime.UnixEpoch;

        public DateOnly On { get; set; } = DateOnly.MaxValue;
    }

    internal sealed class Guarded
    {
        public int Checked { get; set => field = value > 0 ? value : throw new ArgumentOutOfRangeException(nameof(value)); }

        [JsonConverter(typeof(Newtonsoft.Json.Converters.StringEnumConverter))]
        public DayOfWeek Named { get; set; }

        [JsonProperty(Required = Required.DisallowNull)]
        public string? Demanded { get; set; }

        [JsonProperty(DefaultValueHandling = DefaultValueHandling.Ignore)]
        public int Skipped { get; set; }
    }

    internal sealed record Line(string Article, int Count);

    internal sealed class Order
    {
        public string Customer { get; set; } = "";

        public List<Line> Lines { get; set; } = [];
    }

    internal abstract class Entity
    {
        [Id(0)] private int _version;

        protected int Touch() => ++_version;
    }

    internal sealed class Account : Entity
    {
        [Id(0)] private readonly List<Line> _lines = [new("gift", 1)];
        [Id(1)] private readonly List<Line> _returns = [];
        [Id(2)] private long _cents = 100;
        [Id(3)] private int _points;
        [Id(4)] private int _version = 5;
        [Id(5)] private Line? _last;
        [Id(6), JsonIgnore] private int _cache;

        [Id(7)] public Guid Key { get; } = Guid.NewGuid();

        [field: Id(8)] public string Owner { get; private set; } = "nobody";

        public int Points => _points;

        public IReadOnlyList<Line> Lines => _lines;

        public IReadOnlyList<Line> Returns => _returns.AsReadOnly();

        [Id(9)] private bool IsOpen { get; set; } = true;

        public static Account Used()
        {
            var account = new Account { _cents = 0, _points = 3, _version = 9, _cache = 1, Owner = null!, IsOpen = false };
            account._lines[0] = new("tea", 2);
            account._returns.Add(new("cup", 1));
            account._last = account._returns[0];
            account.Touch();
            return account;
        }

        public string Show() => $"{Key} {_cents} {_points} {_version} {Touch()} {Owner} {IsOpen} {string.Concat(Lines.Concat(Returns))} "
            + $"{ReferenceEquals(_last, _returns[0])} {_cache < 2}";
    }

    internal sealed class Ticket(string name)
    {
        [Id(0)] private readonly List<string> _notes = ["new"];
        [Id(1)] private int _uses;

        [Id(2)] public string Name { get; } = name;

        [Id(3)] public HashSet<string> Tags { get; set; } = new(StringComparer.OrdinalIgnoreCase) { "new" };

        public IReadOnlyList<string> Notes => _notes;

        public int Uses() => _uses;

        public Ticket Use()
        {
            _uses = 7;
            _notes[0] = "x";
            return this;
        }
    }

    internal sealed class Member
    {
        public HashSet<string> Rights { get; set; } = new(StringComparer.OrdinalIgnoreCase) { "read", "post" };

        public Dictionary<string, int> Limits { get; } = new(StringComparer.OrdinalIgnoreCase) { ["a"] = 1, ["b"] = 2 };

        public List<int> Steps { get; } = [1, 2];

        public IReadOnlyDictionary<string, int> Shown => Limits;

        public static Member Restricted()
        {
            var member = new Member();
            member.Rights.Remove("post");
            member.Limits.Remove("a");
            member.Steps.Remove(1);
            return member;
        }
    }

    internal sealed class Subscription
    {
        public string? Plan
        {
            get;
            set
            {
                field = value;
                Features = Premium;
            }
        }

        public HashSet<string> Features { get; set; } = [];
    }

    internal sealed class Editor
    {
        public Stack<int> Undo { get; set; } = new();

        public ConcurrentStack<int> Shared { get; set; } = new();

        public ImmutableStack<int> Fixed { get; set; } = [];

        public Dictionary<string, Stack<Stack<int>>> ByFile { get; set; } = [];
    }

    internal sealed class RepairedEditor
    {
        public Stack<int> Undo { get; set; } = new();

        [OnDeserialized]
        private void Repair(StreamingContext context) => Undo = new(Undo);
    }
}
