using System.Collections;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using Orleans.Replication.Cluster.Messages;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Writes the values in one state as JSON. Not thread-safe.</summary>
/// <remarks>
/// Each method takes the column of its value. With a column, the declared type decides what is written. Without one, as inside a JSON
/// column, the type of the value does.
/// </remarks>
internal sealed class PlainWriter(PlainShapes shapes)
{
    /// <summary>
    /// A shared object is written at each of its places, so a small state can give a row of any size. A row waits in memory, so
    /// it may take a third of the heap at most.
    /// </summary>
    private static readonly long MaxRowBytes = Math.Min(256 << 20, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 3);

    private static readonly JsonDocumentOptions Deep =
        new() { MaxDepth = 1000, AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip };

    /// <summary>The objects that contain the current value.</summary>
    private readonly HashSet<object> _path = new(ReferenceEqualityComparer.Instance);

    private Utf8JsonWriter _json = null!;
    private GrainId _grain;
    private long _start;
    private bool _hasColumns;

    /// <summary>Call it before each state.</summary>
    /// <param name="hasColumns">True for a row of a table. A decimal is then a text also inside a JSON column.</param>
    public void Begin(Utf8JsonWriter json, GrainId grain, bool hasColumns)
    {
        _hasColumns = hasColumns;
        _json = json;
        _grain = grain;
        _start = json.BytesCommitted + json.BytesPending;
        _path.Clear();
    }

    /// <exception cref="NotSupportedException">The value has a cycle, or is too large.</exception>
    public void Write(object? value, Type declared, ColumnType? column)
    {
        RequireRoom();
        if (value is null)
        {
            _json.WriteNullValue();
            return;
        }

        if (column is { Kind: ColumnKind.Json })
            column = null;
        var shape = shapes.Of(column is null ? value.GetType() : declared);
        if (value is decimal number && column is null && _hasColumns)
            _json.WriteStringValue(number.ToString(CultureInfo.InvariantCulture));
        else if (shape is ScalarShape)
            PlainScalars.Write(_json, value, column, _grain);
        else
            Write(value, shape, declared, column);
    }

    /// <summary>Like <see cref="Write(object?, Type, ColumnType?)"/>, for a value whose shape is given.</summary>
    public void Write(object value, PlainShape shape, Type declared, ColumnType? column)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();

        // Columns have a limited depth, so only JSON can go round in a cycle.
        if (column is null && !_path.Add(value))
            throw new NotSupportedException($"It has a cycle: a {value.GetType().Name} contains itself.");
        WriteParts(value, shape, declared, column);
        if (column is null)
            _path.Remove(value);
    }

    /// <summary>Writes the members of an object without its braces.</summary>
    /// <param name="columns">The columns of the members, in their order; null for plain JSON.</param>
    /// <param name="first">The position of the first member in <paramref name="columns"/>.</param>
    public void WriteMembers(object value, ObjectShape shape, Type declared, IList<TableColumn>? columns, int first)
    {
        if (columns is null && value.GetType() != (Nullable.GetUnderlyingType(declared) ?? declared))
            _json.WriteString(RowFormat.TypeName, value.GetType().Name.Split('`')[0]);
        for (var at = 0; at < shape.Members.Length; at++)
        {
            var member = shape.Members[at];
            _json.WritePropertyName(member.EncodedName);
            Write(member.ValueIn(value), member.Type, columns?[first + at].Type);
        }
    }

    private static bool IsRoundedAsDouble(JsonElement number)
    {
        if (number.TryGetInt64(out _) || !number.TryGetDecimal(out var exact))
            return false;
        var shortest = number.GetDouble().ToString("R", CultureInfo.InvariantCulture);
        return !decimal.TryParse(shortest, NumberStyles.Float, CultureInfo.InvariantCulture, out var read) || read != exact;
    }

    private void RequireRoom()
    {
        if (_json.BytesCommitted + _json.BytesPending - _start > MaxRowBytes)
            throw new NotSupportedException($"Its row has more than {MaxRowBytes >> 20} MiB.");
    }

    private void WriteParts(object value, PlainShape shape, Type declared, ColumnType? column)
    {
        switch (shape)
        {
            case ObjectShape members:
                _json.WriteStartObject();
                WriteMembers(value, members, declared, column?.Members, first: 0);
                _json.WriteEndObject();
                break;
            case ListShape list:
                _json.WriteStartArray();
                foreach (var item in (IEnumerable)value)
                    Write(item, list.Item, column?.Item);
                _json.WriteEndArray();
                break;
            case MapShape map:
                _json.WriteStartObject();
                foreach (var (key, item) in map.PairsOf(value))
                {
                    _json.WritePropertyName(PlainScalars.TextOf(key, column?.Key, _grain));
                    Write(item, map.Value, column?.Item);
                }

                _json.WriteEndObject();
                break;
            case WrapperShape wrapper:
                Write(wrapper.Unwrap(value), wrapper.Inner, column);
                break;
            case JsonShape json:
                using (var document = JsonDocument.Parse(json.TextOf(value), Deep))
                    WriteElement(document.RootElement);
                break;
            default:
                PlainScalars.Write(_json, value, column, _grain);
                break;
        }
    }

    /// <summary>Copies JSON. In a table, a number that a double would round becomes a text.</summary>
    private void WriteElement(JsonElement element)
    {
        switch (element.ValueKind)
        {
            case JsonValueKind.Object:
                _json.WriteStartObject();
                foreach (var member in element.EnumerateObject())
                {
                    _json.WritePropertyName(member.Name);
                    WriteElement(member.Value);
                }

                _json.WriteEndObject();
                break;
            case JsonValueKind.Array:
                _json.WriteStartArray();
                foreach (var item in element.EnumerateArray())
                    WriteElement(item);
                _json.WriteEndArray();
                break;
            case JsonValueKind.Number when _hasColumns && IsRoundedAsDouble(element):
                _json.WriteStringValue(element.GetRawText());
                break;
            default:
                element.WriteTo(_json);
                break;
        }
    }
}
