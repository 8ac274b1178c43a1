using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Data;

/// <summary>Chooses the column types for one table. An opaque, polymorphic or recursive member becomes JSON.</summary>
internal sealed class ColumnPlanner(PlainShapes shapes)
{
    /// <summary>A generic class can have members of ever larger types. Protobuf reads 100 levels, and each of these may take two.</summary>
    private const int MaxDepth = 24;

    /// <summary>Classes that share other classes can multiply the nested columns. Beyond this number, objects are JSON.</summary>
    private const int MaxTypes = 5000;

    /// <summary>The types that contain the current one.</summary>
    private readonly List<Type> _path = [];

    private int _types;

    /// <summary>Returns a column for each member, in their order.</summary>
    public List<TableColumn> ColumnsOf(Type type, ObjectShape shape)
    {
        _path.Add(type);
        var columns = shape.Members.Select(member => new TableColumn { Name = member.Name, Type = TypeOf(member.Type) }).ToList();
        _path.RemoveAt(_path.Count - 1);
        return columns;
    }

    public ColumnType TypeOf(Type declared)
    {
        var type = Nullable.GetUnderlyingType(declared) ?? declared;
        var shape = shapes.Of(type);
        _types++;
        if (shape is ScalarShape scalar)
            return new() { Kind = scalar.Kind };
        if (_path.Contains(type) || _path.Count >= MaxDepth || _types > MaxTypes)
            return new() { Kind = ColumnKind.Json };
        if (shape is ObjectShape { IsOpaque: false, Members.Length: > 0 } members && !shapes.IsPolymorphic(type))
            return new() { Kind = ColumnKind.Struct, Members = { ColumnsOf(type, members) } };

        _path.Add(type);
        ColumnType column = shape switch
        {
            ListShape list => new() { Kind = ColumnKind.List, Item = TypeOf(list.Item) },
            MapShape map => new() { Kind = ColumnKind.Map, Key = TypeOf(map.Key), Item = TypeOf(map.Value) },
            WrapperShape wrapper => TypeOf(wrapper.Inner),
            _ => new() { Kind = ColumnKind.Json },
        };
        _path.RemoveAt(_path.Count - 1);
        return column;
    }
}
