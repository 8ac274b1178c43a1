namespace Orleans.Replication.BinaryClasses.Classes;

/// <summary>The edits that docs/build/changing-classes.md calls safe, and then those with two changes at once.</summary>
internal enum Edit
{
    AddMember, RemoveMember, AddParameter, RemoveParameter, Rename, RenameBesideNew, UnusedId, OtherNumber, PullUp, RenameClass,
    RenameWithOtherNumber, ReplaceWithOtherType, MoveIntoObject,
}

internal enum Form { Class, Struct, Record, Derived }

/// <summary>Where the class is in the stored value.</summary>
internal enum Nesting { Root, Member, List, Dictionary, Named }

/// <param name="Name">Members of two builds are the same if their names are, apart from <see cref="Renamed"/>.</param>
/// <param name="Id">Null for a parameter of a record.</param>
internal sealed record Member(string Name, string Type, int? Id, bool IsInBase = false)
{
    /// <summary>Returns the writer's name for a member of the reader; null if the writer lacks that member.</summary>
    public static string? NameIn(Member[] writer, Member[] reader, string name)
    {
        var place = Array.FindIndex(reader, member => member.Name == name);
        if (reader[place].Id is { } id)
            return Array.Find(writer, member => member.Id == id)?.Name;
        return writer.ElementAtOrDefault(place) is { Id: null } parameter ? parameter.Name : null;
    }
}

/// <summary>One class in two builds. The choices depend only on the seed and on the number of the pair.</summary>
/// <param name="Seed">Chooses the values.</param>
internal sealed record ClassPair(int Number, Edit Edit, Form Form, Nesting Nesting, Member[] Former, Member[] Next, int Seed)
{
    /// <summary>A type that is listed more often is chosen more often.</summary>
    private static readonly string[] Types =
    [
        "string", "string", "string", "Item", "Item", "Item", "List<Item>", "List<Item>", "List<Item>", "Tag", "Shape", "Shape",
        "List<Shape>", "List<Shape>", "object", "List<object>", "Item[]", "List<string>", "HashSet<string>", "Spot", "Spot?",
        "Dictionary<string, Item>", "SortedDictionary<string, Shape>", "ImmutableList<Item>", "ImmutableArray<Item>",
        "ImmutableDictionary<string, Tag>", "IReadOnlyList<Item>", "IReadOnlyList<Shape>", "(string, Item)", "List<List<Tag>>",
        "int", "long?", "bool", "decimal", "Level", "Guid", "DateTime", "DateTimeOffset", "byte[]", "Uri", "Version", "Type",
    ];

    /// <summary>The former build lacks these classes.</summary>
    private static readonly string[] NewTypes = ["Gadget", "List<Gadget>", "IPart", "List<IPart>", "IReadOnlyList<Gadget>"];

    private static readonly (string Former, string Next)[] Numbers =
    [
        ("int", "long"), ("int", "int?"), ("int", "Level"), ("float", "double"), ("float", "decimal"), ("double", "decimal"),
    ];

    /// <summary>The members of the class <c>Spot</c>.</summary>
    private static readonly (string Name, string Type)[] InSpot = [("Name", "string"), ("Item", "Item")];

    /// <summary>True if a member keeps its place, and gets another type of number.</summary>
    public bool ChangesNumber => Edit is Edit.OtherNumber or Edit.RenameWithOtherNumber;

    public static ClassPair[] Generate(int seed, int count)
    {
        var random = new Random(seed);
        return [.. Enumerable.Range(0, count).Select(number => Generate(random, number))];
    }

    private static ClassPair Generate(Random random, int number)
    {
        // The edits take turns, so that a small set has all of them.
        var edits = Enum.GetValues<Edit>();
        var edit = edits[number % edits.Length];
        var form = edit switch
        {
            Edit.AddParameter or Edit.RemoveParameter => Form.Record,
            Edit.PullUp => Form.Class,
            _ => random.Pick(Enum.GetValues<Form>()),
        };
        var nesting = edit == Edit.PullUp ? Nesting.Root : random.Pick(Enum.GetValues<Nesting>());
        var members = GenerateMembers(random, form);
        var (former, next) = Apply(random, edit, members);
        return new(number, edit, form, nesting, former, next, random.Next());
    }

    /// <summary>The parameters come first, and the last member has an id. Ids are even, so that odd ones are unused.</summary>
    private static Member[] GenerateMembers(Random random, Form form)
    {
        var members = new Member[random.Next(3, 7)];
        var inFirstSection = random.Next(2, members.Length);
        var id = 0;
        for (var place = 0; place < members.Length; place++)
        {
            // A later member of the same type is likely to share its object.
            var type = place > 0 && random.Next(3) == 0 ? members[random.Next(place)].Type : random.Pick(Types);
            var isFirst = place < inFirstSection;
            members[place] = new($"M{place}", type, isFirst && form == Form.Record ? null : id, isFirst && form == Form.Derived);
            id += random.Pick([2, 2, 2, 200]);
        }

        return members;
    }

    private static (Member[] Former, Member[] Next) Apply(Random random, Edit edit, Member[] members)
    {
        var edited = edit switch
        {
            Edit.AddParameter or Edit.RemoveParameter => members.Last(member => member.Id is null),
            Edit.Rename or Edit.OtherNumber or Edit.RenameWithOtherNumber => random.Pick(members),
            _ => random.Pick(Array.FindAll(members, member => member.Id is not null)),
        };
        var renamed = edited with { Name = $"Old{edited.Name}" };
        var numbers = random.Pick(Numbers);
        var around = random.Pick(["#", "#", "List<#>", "Dictionary<string, #>"]);
        var retyped = edited with { Name = $"{edited.Name}Exact", Type = around.Replace("#", numbers.Next) };
        var moved = random.Pick(InSpot);
        return edit switch
        {
            Edit.AddMember or Edit.AddParameter =>
                (With(), random.Next(3) == 0 ? With(edited with { Type = random.Pick(NewTypes) }) : members),
            Edit.RemoveMember or Edit.RemoveParameter => (members, With()),
            Edit.Rename => (members, With(renamed)),
            Edit.RenameBesideNew => (members, With(renamed, edited with { Id = edited.Id + 1 })),
            Edit.UnusedId => (members, With(edited with { Id = edited.Id + 1 })),
            Edit.OtherNumber => (WithNumber(numbers.Former), WithNumber(numbers.Next)),
            Edit.PullUp => (members, Array.ConvertAll(members, member => member with { IsInBase = true })),
            Edit.RenameWithOtherNumber => (WithNumber(numbers.Former), With(retyped)),
            Edit.ReplaceWithOtherType => (members, With(retyped with { Id = edited.Id + 1 })),
            Edit.MoveIntoObject => (
                With(edited with { Name = moved.Name, Type = moved.Type }),
                With(edited with { Name = "Place", Type = "Spot", Id = edited.Id + 1 })),
            _ => (members, members),
        };

        Member[] With(params Member[] instead) => [.. members.SelectMany(member => member == edited ? instead : [member])];

        Member[] WithNumber(string type) => With(edited with { Type = around.Replace("#", type) });
    }
}

internal static class Choices
{
    public static T Pick<T>(this Random random, IReadOnlyList<T> choices) => choices[random.Next(choices.Count)];
}
