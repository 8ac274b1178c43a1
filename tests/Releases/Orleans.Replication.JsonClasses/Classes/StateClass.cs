namespace Orleans.Replication.JsonClasses.Classes;

internal enum Setter { Public, Private, Init, GetOnly, Field, Code, PrivateCode, StoredField, PrivateField }

internal enum Constructor { None, Parameters, Record, JsonConstructor, PrivateEmpty }

/// <summary>Where the class is in the stored value.</summary>
internal enum Nesting { Root, Base, Class, Initial, Private, Record, List, Dictionary, Set, Struct, NullableStruct, Twice }

/// <summary>What the application has changed in Orleans' JSON settings.</summary>
internal enum Settings { Usual, WithoutIds, WithoutTypeNames }

/// <summary>How the record of an older class differs.</summary>
internal enum Edit { None, FirstMemberAbsent, RemovedMember, OtherCase, OtherOrder }

/// <param name="Change">One of the kind's changes; empty if the member keeps its initial value.</param>
/// <param name="IsBelow">True if the member is declared after the further members of its kind.</param>
internal sealed record Member(Kind Kind, int Position, Setter Setter, string Change, bool IsParameter, bool IsBelow)
{
    public bool HasPrivateSetter => Setter is Setter.Private or Setter.PrivateCode;

    /// <summary>Replaces the placeholders in a piece of a <see cref="Classes.Kind"/>.</summary>
    public string Expand(string code) => code.Replace("@", "M#").Replace("#", $"{Position}");
}

/// <summary>The choices that make one class. They depend only on the seed and on the number of the class.</summary>
internal sealed record StateClass(int Number, Member[] Members, Constructor Constructor, Nesting Nesting, Edit Edit)
{
    public static readonly Kind[] Kinds =
        [.. ValueKinds.All, .. CollectionKinds.All, .. ObjectKinds.All, .. DerivedKinds.All, .. ConverterKinds.All];

    /// <summary>A setter that is listed more often is chosen more often.</summary>
    private static readonly Setter[] Assignable =
    [
        Setter.Public, Setter.Public, Setter.Public, Setter.Private, Setter.Private, Setter.Private, Setter.Private,
        Setter.Field, Setter.Code, Setter.PrivateCode, Setter.StoredField,
    ];

    public Settings Settings { get; init; }

    public Conversion Conversion { get; init; }

    public static StateClass[] Generate(int seed, int count)
    {
        var random = new Random(seed);
        return [.. Enumerable.Range(0, count).Select(number => Generate(random, number))];
    }

    private static StateClass Generate(Random random, int number)
    {
        if (number < KnownFaults.All.Length)
            return KnownFaults.All[number] with { Number = number };
        var constructor = Vary<Constructor>(random, percent: 60);
        var nesting = Vary<Nesting>(random, percent: 55);
        var edit = Vary<Edit>(random, percent: 25);
        var members = new Member[Pick(random, [1, 1, 1, 2, 2, 2, 3, 4])];

        // One member takes the kinds in turn, so that a small set has all of them.
        var inTurn = random.Next(members.Length);
        for (var position = 0; position < members.Length; position++)
        {
            var kind = position == inTurn ? Kinds[number % Kinds.Length] : Pick(random, Kinds);
            members[position] = GenerateMember(random, kind, position, constructor);
        }

        // An edit must not put a $ref before its target, or remove that target.
        if (edit is Edit.OtherOrder or Edit.FirstMemberAbsent && members.Count(member => member.Kind.MayShareObject) > 1)
            edit = Edit.None;
        if (edit == Edit.FirstMemberAbsent)
            members[0] = members[0] with { Change = "", IsParameter = false };

        // The constructor of a positional record has no body.
        if (constructor == Constructor.Record && members.Any(member => member.Kind.OnCreated != ""))
            constructor = Constructor.Parameters;
        return new(number, members, constructor, nesting, edit)
        {
            Settings = Vary<Settings>(random, percent: 30),
            Conversion = Vary<Conversion>(random, percent: 20),
        };
    }

    private static Member GenerateMember(Random random, Kind kind, int position, Constructor constructor)
    {
        var change = random.Next(5) == 0 ? "" : Pick(random, kind.Changes);
        var isParameter = constructor is not (Constructor.None or Constructor.PrivateEmpty) && random.Next(4) == 0;
        var code = kind.Beside + kind.OnRead + change;
        List<Setter> setters = [.. Assignable];
        if (!code.Contains("@ = ") && !code.Contains("@++"))
        {
            setters.Add(Setter.Init);
            if (isParameter || !change.StartsWith('='))
                setters.AddRange(Setter.GetOnly, Setter.GetOnly);
        }

        var setter = Pick(random, kind.Setters ?? [.. setters]);
        return new(kind, position, setter, change, isParameter && kind.Setters is null, IsBelow: random.Next(2) == 0);
    }

    private static T Pick<T>(Random random, T[] choices) => choices[random.Next(choices.Length)];

    private static T Vary<T>(Random random, int percent)
        where T : struct, Enum => random.Next(100) < percent ? Pick(random, Enum.GetValues<T>()) : default;
}
