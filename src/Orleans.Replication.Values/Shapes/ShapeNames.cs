using System.Reflection;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>The names of the members in one shape of a class. docs/reference/formats.md defines the text.</summary>
/// <param name="shape">The text of the <see cref="WireShape"/>.</param>
/// <param name="names">One for each member, in the order of <see cref="WireShape.Objects"/>, with commas between them.</param>
/// <param name="className">Empty for the declared type of a state, whose name no record has.</param>
internal sealed class ShapeNames(string shape, string names, string className)
{
    /// <summary>Stamps are above all letters of shapes. Earlier releases read one like the letter of an unknown kind.</summary>
    public const byte FirstStamp = 0x80;

    private const int Stamps = 127;

    public string Shape => shape;

    public string ClassName => className;

    /// <summary>One byte that stands for the shape. It is stored: do not change the hash.</summary>
    public byte Stamp => (byte)(FirstStamp + shape.Aggregate(0, (hash, letter) => ((hash * 31) + letter) % Stamps));

    public string Text { get; } = $"{shape} {names} {className}";

    /// <returns>Null if no member has a name, as in a list of numbers.</returns>
    public static ShapeNames? Of(WireShape shape, Type? named)
    {
        var objects = shape.Objects();
        var names = from one in objects
                    from member in one.Members.OrderBy(member => member.Key)
                    select one.HasNames ? MemberNames.Plain(member.Value.Name) : "";
        return objects.Exists(one => one.HasNames) ? new(shape.ToString(), string.Join(',', names), NameOf(named)) : null;
    }

    /// <returns>Null for a text in another format.</returns>
    public static ShapeNames? Parse(string text) =>
        text.Split(' ', 3) is [var shape, var names, var className] ? new(shape, names, className) : null;

    /// <summary>Returns the name of a class that stays when it is renamed, if it has an alias.</summary>
    private static string NameOf(Type? type) => type switch
    {
        null => "",
        { IsArray: true } => $"{NameOf(type.GetElementType())}[]",
        { IsConstructedGenericType: true } =>
            $"{NameOf(type.GetGenericTypeDefinition())}[{string.Join(',', type.GenericTypeArguments.Select(NameOf))}]",
        _ => type.GetCustomAttributes<AliasAttribute>(inherit: false).FirstOrDefault()?.Alias ?? type.FullName!,
    };

    /// <summary>
    /// Parses the one shape of some notes. Each of its objects gets their names in <see cref="WireShape.Named"/>.
    /// </summary>
    public static WireShape Combine(List<ShapeNames> notes)
    {
        var parsed = WireShape.Parse(notes[0].Shape);
        notes.ForEach(note => note.AddTo(parsed));
        return parsed;
    }

    private void AddTo(WireShape parsed)
    {
        var objects = WireShape.Parse(shape).Objects();
        var all = new Queue<string>(names.Split(','));
        if (all.Count != objects.Sum(one => one.Members.Count))
            return;
        foreach (var (one, named) in parsed.Objects().Zip(objects))
        {
            foreach (var place in named.Members.Keys.Order())
                named.Members[place] = named.Members[place] with { Name = all.Dequeue() };
            one.Named.Add(named);
        }
    }
}
