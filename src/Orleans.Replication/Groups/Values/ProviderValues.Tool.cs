using Orleans.Replication.Groups.States;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Groups.Values;

// What the tool needs to show, import and check values. Its input comes from outside, so the depth is always checked.
internal sealed partial class ProviderValues
{
    private const string ToolKind = "The value";

    /// <summary>Asks the serializer itself. One that knows only the application's types is judged by its name.</summary>
    public bool WritesJson()
    {
        try
        {
            return BytesOf("a").Span.SequenceEqual("\"a\""u8);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return SerializerType.Name.Contains("Json", StringComparison.OrdinalIgnoreCase);
        }
    }

    /// <summary>Returns the bytes to store for an imported value. The caller checks that they can be read.</summary>
    public ReadOnlyMemory<byte> Import<T>(T? value) => AddTypes<T>(_codec.Encode(value, ToolKind).Bytes, start: 0, state: default);

    /// <summary>Reads a value that is not JSON. That needs no former names, so it never waits.</summary>
    public T? ReadBinary<T>(ReadOnlyMemory<byte> bytes)
    {
        Nesting.Check(serializer, bytes.Span, ToolKind);
        var value = _codec.Decode<T>(bytes);
        if (IsOrleansBinary)
            renamed?.Members.Check(typeof(T), new(bytes));
        return value;
    }

    /// <summary>Reads JSON and writes it again, both in the same form.</summary>
    /// <param name="withoutDefaults">See <see cref="IsReadWithoutDefaultsAsync"/>.</param>
    public async ValueTask<ReadOnlyMemory<byte>> RewriteAsync<T>(
        ReadOnlyMemory<byte> json, bool withoutDefaults, CancellationToken cancellationToken)
    {
        if (!withoutDefaults)
            return BytesOf(await ReadWithoutStreamAsync<T>(json, state: default, cancellationToken).ConfigureAwait(false));
        Invariant.Holds(IsOrleansJson && usesStreams, "Only grain storage with Orleans' JSON has a second form.");
        var value = await ReadWithAsync(_codec.DecodeWithoutDefaultsAsync<T>, json, state: default, cancellationToken)
            .ConfigureAwait(false);
        var written = await _codec.EncodeWithoutDefaultsAsync(value, ToolKind, cancellationToken).ConfigureAwait(false);
        return written.Bytes;
    }

    /// <summary>True if the application has <see cref="JsonDefaults"/>, but the grain reads JSON as if it had none.</summary>
    public async ValueTask<bool> IsReadWithoutDefaultsAsync<T>(ReadOnlyMemory<byte> json, CancellationToken cancellationToken)
    {
        if (!_codec.HasTwoForms)
            return false;
        try
        {
            var value = await ReadAsync<T>(json, state: default, cancellationToken).ConfigureAwait(false);
            var ofGrain = await _codec.EncodeWithoutDefaultsAsync(value, ToolKind, cancellationToken).ConfigureAwait(false);
            var plain = await RewriteAsync<T>(json, withoutDefaults: true, cancellationToken).ConfigureAwait(false);
            return plain.Span.SequenceEqual(ofGrain.Bytes.Span);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            return false;
        }
    }
}
