using System.Text.Json;
using Orleans.Replication.Cluster.Messages;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Writes the key of a grain with the type that <c>GetGrain</c> takes. A compound key has an id and an extension.</summary>
internal sealed class RowKeys
{
    private const string Id = "Id";
    private const string Extension = "Extension";

    private readonly ColumnKind _kind;
    private readonly bool _isCompound;

    /// <param name="grainClass">If it is null, or takes keys of several types, a key is its stored text.</param>
    public RowKeys(Type? grainClass)
    {
        var hasIntegers = Has<IGrainWithIntegerKey>() || Has<IGrainWithIntegerCompoundKey>();
        var hasGuids = Has<IGrainWithGuidKey>() || Has<IGrainWithGuidCompoundKey>();
        _kind = Has<IGrainWithStringKey>() || hasIntegers == hasGuids ? ColumnKind.Text : hasIntegers ? ColumnKind.Int64 : ColumnKind.Uuid;
        _isCompound = _kind != ColumnKind.Text && (Has<IGrainWithIntegerCompoundKey>() || Has<IGrainWithGuidCompoundKey>());

        bool Has<T>() => typeof(T).IsAssignableFrom(grainClass);
    }

    public ColumnType Describe()
    {
        var id = new ColumnType { Kind = _kind };
        var extension = new TableColumn { Name = Extension, Type = new() { Kind = ColumnKind.Text } };
        return _isCompound ? new() { Kind = ColumnKind.Struct, Members = { new TableColumn { Name = Id, Type = id }, extension } } : id;
    }

    /// <exception cref="FormatException">The key does not have the form of the grain's class.</exception>
    public void Write(Utf8JsonWriter json, GrainId grain)
    {
        if (_kind == ColumnKind.Text)
        {
            json.WriteStringValue(grain.Key.AsSpan());
            return;
        }

        if (_isCompound)
        {
            json.WriteStartObject();
            json.WritePropertyName(Id);
        }

        var extension = WriteId(json, grain);
        if (_isCompound)
        {
            json.WriteString(Extension, extension);
            json.WriteEndObject();
        }
        else if (extension is not null)
        {
            throw new FormatException("Its key has an extension, but its class has no interface with a compound key.");
        }
    }

    /// <returns>The extension of the key; null if it has none.</returns>
    private string? WriteId(Utf8JsonWriter json, GrainId grain)
    {
        if (_kind == ColumnKind.Int64 && grain.TryGetIntegerKey(out var number, out var extension))
            json.WriteNumberValue(number);
        else if (_kind == ColumnKind.Uuid && grain.TryGetGuidKey(out var guid, out extension))
            json.WriteStringValue(guid);
        else
            throw new FormatException($"Its key is not {(_kind == ColumnKind.Int64 ? "an integer" : "a Guid")}, which its class takes.");
        return extension;
    }
}
