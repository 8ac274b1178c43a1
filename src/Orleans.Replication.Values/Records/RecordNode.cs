namespace Orleans.Replication.Serialization.Records;

/// <summary>A parsed record.</summary>
/// <param name="Shapes">For the binary format: the recorded shape for each header with a type name, and for "" the declared one.</param>
internal sealed record ParsedRecord(RecordNode Root, Dictionary<string, string> Shapes);

/// <summary>
/// A value in a stored record, read without its class by <see cref="BinaryNodes"/> or <see cref="JsonNodes"/>. Where references
/// are resolved, a shared object is one node, and nodes can form cycles.
/// </summary>
/// <remarks>The nodes take many times the memory of their record. Code that runs at each read or write must use a reader instead.</remarks>
/// <param name="source">The same for all nodes of one record.</param>
/// <param name="form">The wire type, or the first token of JSON.</param>
internal closed partial class RecordNode(object source, byte form)
{
    public object Source => source;

    public byte Form => form;

    /// <summary>The value as the record has it. In the binary format, only a scalar has its bytes.</summary>
    public ReadOnlyMemory<byte> Bytes { get; set; }

    /// <summary>Null for a scalar.</summary>
    public virtual List<RecordField>? Fields => null;

    /// <summary>True for 0, false, null and empty.</summary>
    public bool IsBlank { get; set; }

    /// <summary>The number of fields that lead to this node.</summary>
    public int Uses { get; set; } = 1;

    /// <summary>The type that the binary format names, if this build has it.</summary>
    public Type? NamedType { get; init; }

    /// <summary>Returns this node and those within it, each once, in the order of the record.</summary>
    public IEnumerable<RecordNode> Walk()
    {
        var waiting = new Stack<RecordNode>([this]);
        while (waiting.TryPop(out var node))
        {
            yield return node;
            for (var at = (node.Fields?.Count ?? 0) - 1; at >= 0; at--)
            {
                if (node.Fields![at] is { IsReference: false } field)
                    waiting.Push(field.Node);
            }
        }
    }
}

/// <summary>A number, a text, null, or any other value without fields.</summary>
internal sealed class ScalarNode(object source, byte form) : RecordNode(source, form);

/// <summary>An array of JSON. The binary format stores a collection as an object.</summary>
internal sealed class ListNode(object source, byte form) : RecordNode(source, form)
{
    public override List<RecordField> Fields { get; } = [];
}

internal sealed class ObjectNode(object source, byte form) : RecordNode(source, form)
{
    public override List<RecordField> Fields { get; } = [];

    /// <summary>The <c>$id</c> in JSON whose references are resolved. It is then not among the fields.</summary>
    public string? Id { get; set; }

    /// <summary>The number of sections in the binary format.</summary>
    public int Sections { get; set; } = 1;
}
