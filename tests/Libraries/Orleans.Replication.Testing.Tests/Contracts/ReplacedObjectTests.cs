using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Records;
using static Orleans.Replication.Testing.Tests.Contracts.BookingClasses;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// Ann's booking has a phone number, which the earlier build lacks. That build replaces the booking. The verdict is the same
/// for the root, a member, an item of a list, and a value in a dictionary.
/// </summary>
public sealed class ReplacedObjectTests(RunningBuilds builds) : IClassFixture<RunningBuilds>
{
    private const string Follows = "555";
    private const string Ends = "none";
    private const string Refused = "refused";

    private static readonly Guid Ann = Guid.Parse("00000000-0000-0000-0000-00000000000a");
    private static readonly Guid Bob = Guid.Parse("00000000-0000-0000-0000-00000000000b");

    /// <summary>The stored booking has the guest "ann", her Guid as its number, the room 7 and two seats.</summary>
    private static readonly Dictionary<string, (Action<Before> Edit, string Expected)> Replacements = new()
    {
        ["equal"] = (_ => { }, Follows),
        ["more seats"] = (one => one.Seats = 3, Follows),
        ["another guest in each member"] = (one => (one.Guest, one.Number, one.RoomId, one.Seats) = ("bob", Bob, 8, 3), Ends),
        ["a new booking"] = (one => (one.Guest, one.Number, one.RoomId, one.Seats) = ("", default, 0, 1), Ends),
        ["another guest in the same room"] = (one => (one.Guest, one.Number) = ("bob", Bob), Refused),
        ["another name"] = (one => one.Guest = "anna", Refused),
        ["another number"] = (one => one.Number = Bob, Refused),
        ["another room"] = (one => one.RoomId = 8, Refused),
        ["the initial seats"] = (one => one.Seats = 1, Refused),
        ["a text in an inner object"] = (one => one.Payer = new("bob"), Refused),
    };

    public enum Place
    {
        Root,
        Member,
        List,
        Dictionary,
    }

    public static MatrixTheoryData<string, Place, string> Rows =>
        new(Replacements.Keys, Enum.GetValues<Place>(), [Builds.Json, Builds.Binary, Builds.TextJson]);

    public static TheoryData<string> Formats => [Builds.Json, Builds.Binary, Builds.TextJson];

    [Theory]
    [MemberData(nameof(Rows))]
    public async Task A_value_follows_a_copy_and_ends_with_its_object_and_a_doubt_is_refused(string edit, Place place, string format)
    {
        var stored = Booking(Guid.Empty);
        stored = place switch
        {
            Place.Member => new() { Next = stored },
            Place.List => new() { All = [stored] },
            Place.Dictionary => new() { ByRoom = { [7] = stored } },
            _ => stored,
        };

        var found = await TryAsync(
            format, stored, place == Place.Root ? StateOrigin.Unknown : StateOrigin.Edit,
            root => Replacements[edit].Edit(root.Next ?? root.All.FirstOrDefault() ?? root.ByRoom.GetValueOrDefault(7) ?? root),
            root => root.Next ?? root.All.FirstOrDefault() ?? root.ByRoom.GetValueOrDefault(7) ?? root);

        Assert.Equal(Replacements[edit].Expected, found);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_root_that_is_saved_with_its_version_keeps_its_value_or_is_refused(string format)
    {
        Assert.Equal(Follows, await EditAsync("another guest in the same room"));
        Assert.Equal(Follows, await EditAsync("the initial seats"));
        Assert.Equal(Refused, await EditAsync("another guest in each member"));

        Task<string> EditAsync(string edit) => TryAsync(format, Booking(Guid.Empty), StateOrigin.Edit, Replacements[edit].Edit, root => root);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_doubt_about_an_owner_concerns_only_the_inner_objects_that_may_have_a_copy(string format)
    {
        Assert.Equal(Ends, await EditAsync("another guest in each member"));
        Assert.Equal(Refused, await EditAsync("more seats"));

        Task<string> EditAsync(string edit) => TryAsync(format, new() { Guest = "hotel", Next = Booking(Guid.Empty) }, StateOrigin.Unknown, root =>
        {
            root.Guest = "renamed";
            Replacements[edit].Edit(root.Next!);
        }, root => root.Next!);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_guid_that_is_named_id_decides(string format)
    {
        Assert.Equal(Follows, await EditAsync(one => (one.Guest, one.Number, one.RoomId) = ("anna", Bob, 8)));
        Assert.Equal(Ends, await EditAsync(one => one.Id = Bob));
        Assert.Equal(Refused, await EditAsync(one => one.Guest = ""));
        Assert.Equal(Refused, await EditAsync(one => one.Id = Guid.Empty));

        Task<string> EditAsync(Action<Before> edit) =>
            TryAsync(format, new() { All = [Booking(Ann)] }, StateOrigin.Edit, root => edit(root.All[0]), root => root.All[0]);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task Random_edits_misplace_and_lose_no_value(string format)
    {
        const int Rounds = 600;
        var random = new Random(1);
        var refused = 0;
        for (var round = 0; round < Rounds; round++)
        {
            var stored = new After { All = [.. Enumerable.Range(0, random.Next(2, 6)).Select(_ => Numbered(random))] };
            stored.Next = Numbered(random);
            try
            {
                var read = await builds.RollBackAsync<After, Before>(
                    format, stored, HistoryOf(format), acceptsLoss: false, root => Edit(Edit(root, random), random));
                Assert.All([read.Next!, .. read.All], one => Assert.Equal(one.RoomId > 0 ? $"{one.RoomId}" : null, one.Phone));
            }
            catch (ArgumentException error) when (error.Message.Contains("was replaced", StringComparison.Ordinal))
            {
                refused++;
            }
        }

        Assert.InRange(refused, 1, Rounds * 3 / 10);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task Between_two_saves_only_the_bytes_and_the_objects_are_held(string format)
    {
        var stored = new After { All = [.. Enumerable.Range(0, 100).Select(_ => Booking(Guid.Empty))] };

        var kept = await builds.ReadKeptAsync<After, Before>(format, stored, HistoryOf(format));

        var held = ObjectGraph(kept!).Select(one => one.GetType()).ToHashSet();
        Assert.Contains(typeof(Before), held);
        Assert.DoesNotContain(typeof(RecordNode), held);
    }

    /// <summary>Follows the fields of the product's own classes, and the items of their collections.</summary>
    private static HashSet<object> ObjectGraph(object root)
    {
        var found = new HashSet<object>(ReferenceEqualityComparer.Instance);
        var waiting = new Stack<object?>([root]);
        while (waiting.TryPop(out var next))
        {
            if (next is null or string || !found.Add(next))
                continue;
            var fields = next.GetType().Namespace == typeof(KeptMembers).Namespace && next is not RecordFormat
                ? next.GetType().GetFields(Serialization.Classes.ReflectionExtensions.Own)
                : [];
            foreach (var inner in (next as System.Collections.IEnumerable)?.Cast<object?>() ?? fields.Select(field => field.GetValue(next)))
                waiting.Push(inner);
        }

        return found;
    }

    private static After Booking(Guid id) => new() { Id = id, Guest = "ann", Number = Ann, RoomId = 7, Seats = 2, Phone = Follows };

    /// <summary>The room shows to which booking a phone number belongs. Names and seats repeat.</summary>
    private static After Numbered(Random random)
    {
        var room = random.Next(1, int.MaxValue);
        return new() { Guest = $"guest {random.Next(5)}", RoomId = room, Seats = random.Next(1, 4), Phone = $"{room}" };
    }

    private static Before Edit(Before root, Random random)
    {
        var at = random.Next(Math.Max(root.All.Count, 1));
        var added = new Before { Guest = $"guest {random.Next(20)}", RoomId = -random.Next(1, int.MaxValue), Seats = random.Next(1, 4) };
        Action[] edits =
        [
            () => root.All.Insert(at, added),
            () => root.All.RemoveAt(at),
            () => root.All[at] = added,
            () => root.All.Reverse(),
            () => root.All[at].Guest = "renamed",
            () => root.All[at] = Copy(root.All[at], more: 1),
            () => root.All = root.All.ConvertAll(one => Copy(one, more: 0)),
            () => root.All = [.. root.All.Skip(1).Select(one => Copy(one, more: 1))],
            () => (root.All[at], root.Next) = (root.Next!, root.All[at]),
            () => (root.All, root.Next) = ([.. root.All, root.Next!], added),
        ];
        edits[root.All.Count == 0 ? 0 : random.Next(edits.Length)]();
        return root;

        static Before Copy(Before one, int more) => new() { Guest = one.Guest, RoomId = one.RoomId, Seats = one.Seats + more };
    }

    private MemberHistory HistoryOf(string format) =>
        Builds.HistoryAfter([.. new[] { typeof(Before), typeof(After), typeof(Before) }.Select(type => builds.Contracts.Describe(format, type))]);

    /// <summary>The edit gets a copy of the state that shares no object with the stored one.</summary>
    private async Task<string> TryAsync(string format, After stored, StateOrigin origin, Action<Before> edit, Func<After, After> select)
    {
        try
        {
            return select(await builds.ReplaceAsync(format, stored, HistoryOf(format), edit, origin)).Phone ?? Ends;
        }
        catch (ArgumentException error) when (error.Message.Contains("was replaced", StringComparison.Ordinal))
        {
            return Refused;
        }
    }
}

internal static class BookingClasses
{
    [GenerateSerializer]
    internal sealed class Before
    {
        [Id(0)] public Guid Id { get; set; }

        [Id(1)] public string Guest { get; set; } = "";

        [Id(2)] public Guid Number { get; set; }

        [Id(3)] public int RoomId { get; set; }

        [Id(4)] public int Seats { get; set; } = 1;

        [Id(5)] public BeforePayer? Payer { get; set; }

        [Id(6)] public Before? Next { get; set; }

        [Id(7)] public List<Before> All { get; set; } = [];

        [Id(8)] public Dictionary<int, Before> ByRoom { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class After
    {
        [Id(0)] public Guid Id { get; set; }

        [Id(1)] public string Guest { get; set; } = "";

        [Id(2)] public Guid Number { get; set; }

        [Id(3)] public int RoomId { get; set; }

        [Id(4)] public int Seats { get; set; } = 1;

        [Id(5)] public AfterPayer? Payer { get; set; }

        [Id(6)] public After? Next { get; set; }

        [Id(7)] public List<After> All { get; set; } = [];

        [Id(8)] public Dictionary<int, After> ByRoom { get; set; } = [];

        [Id(9)] public string? Phone { get; set; }
    }

    [GenerateSerializer]
    internal sealed record BeforePayer(string Name);

    [GenerateSerializer]
    internal sealed record AfterPayer(string Name);
}
