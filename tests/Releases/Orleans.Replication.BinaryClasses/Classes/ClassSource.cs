namespace Orleans.Replication.BinaryClasses.Classes;

/// <summary>Prints the classes of one build. No member has an initial value.</summary>
internal static class ClassSource
{
    /// <summary>Both builds have these classes. <c>Holder</c> shares objects before and after the edited class.</summary>
    private const string Common = """
        global using System;
        global using System.Collections.Generic;
        global using System.Collections.Immutable;
        global using Orleans;
        namespace Classes;

        [GenerateSerializer, Alias("level")] public enum Level { Low, High }

        [GenerateSerializer, Alias("tag")] public sealed record Tag(string Text);

        [GenerateSerializer, Alias("item")] public sealed class Item {
            [Id(0)] public string Name { get; set; }
            [Id(1)] public int Count { get; set; }
            [Id(2)] public Tag Tag { get; set; }
            [Id(3)] public Item Next { get; set; } }

        [GenerateSerializer, Alias("spot")] public struct Spot {
            [Id(0)] public string Name { get; set; }
            [Id(1)] public Item Item { get; set; } }

        [GenerateSerializer, Alias("shape")] public abstract class Shape { [Id(0)] public string Color { get; set; } }
        [GenerateSerializer, Alias("circle")] public sealed class Circle : Shape { [Id(0)] public int Size { get; set; } }
        [GenerateSerializer, Alias("square")] public sealed class Square : Shape { [Id(0)] public int Size { get; set; } }
        [GenerateSerializer, Alias("group")] public sealed class Group : Shape { [Id(0)] public Shape First { get; set; } }
        [GenerateSerializer, Alias("label")] public sealed class Label : Shape { [Id(0)] public Item Item { get; set; } }

        [GenerateSerializer, Alias("holder`1")] public sealed class Holder<T> {
            [Id(0)] public Item Before { get; set; }
            [Id(1)] public T Value { get; set; }
            [Id(2)] public string Text { get; set; }
            [Id(3)] public List<Shape> Shapes { get; set; }
            [Id(4)] public List<Item> Items { get; set; } }

        // Its value names the edited class.
        public interface IEdited;
        """;

    /// <summary>Only the next build has these. One has no alias, so Orleans resolves its name in another way.</summary>
    private const string Added = """
        namespace Classes;

        public interface IPart;

        [GenerateSerializer, Alias("gadget")] public sealed class Gadget : IPart {
            [Id(0)] public Item Item { get; set; }
            [Id(1)] public Shape Shape { get; set; } }

        [GenerateSerializer] public sealed class Widget : IPart { [Id(0)] public Tag Tag { get; set; } }
        """;

    public static string[] Print(ClassPair[] pairs, bool isNext) =>
        [Common, isNext ? Added : "", .. pairs.Select(pair => Print(pair, isNext))];

    public static string NameOf(ClassPair pair, bool isNext) =>
        isNext && pair.Edit == Edit.RenameClass ? $"Renamed{pair.Number}" : $"State{pair.Number}";

    public static string Print(ClassPair pair, bool isNext)
    {
        var members = isNext ? pair.Next : pair.Former;
        var parameters = members.Where(member => member.Id is null).Select(member => $"{member.Type} {member.Name}");
        var name = NameOf(pair, isNext);
        var hasBase = pair.Form == Form.Derived || members.Any(member => member.IsInBase);
        var declaration = pair.Form switch
        {
            Form.Struct => $"struct {name} : IEdited",
            Form.Record => $"sealed record {name}({string.Join(", ", parameters)}) : IEdited",
            _ => $"sealed class {name} : {(hasBase ? $"Base{pair.Number}, " : "")}IEdited",
        };
        var baseClass = $"[GenerateSerializer] public abstract class Base{pair.Number} {Body(members, isBase: true)}";
        return $"""
            namespace Classes;
            [GenerateSerializer, Alias("state{pair.Number}")] public {declaration} {Body(members, isBase: false)}
            {(hasBase ? baseClass : "")}
            """;
    }

    private static string Body(Member[] members, bool isBase)
    {
        var properties = members.Where(member => member.Id is not null && member.IsInBase == isBase)
            .Select(member => $"\n    [Id({member.Id})] public {member.Type} {member.Name} {{ get; set; }}");
        return $"{{{string.Concat(properties)} }}";
    }
}
