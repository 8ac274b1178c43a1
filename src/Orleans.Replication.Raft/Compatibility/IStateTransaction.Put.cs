using System.Buffers;
using System.ComponentModel;

namespace Orleans.Replication.Raft;

/// <content>A write that names a similar value.</content>
public partial interface IStateTransaction
{
    /// <summary>Writes a record, like <see cref="Put(ReadOnlySpan{byte}, ReadOnlySpan{byte})"/>.</summary>
    /// <param name="key">The record's key.</param>
    /// <param name="value">The record's value.</param>
    /// <param name="similar">Not used: every write of a large record is compared with the record's old value.</param>
    /// <returns>An immutable copy of the value.</returns>
    [EditorBrowsable(EditorBrowsableState.Never)]
    ReadOnlySequence<byte> Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, in ReadOnlySequence<byte> similar)
    {
        Put(key, value);
        return new(value.ToArray());
    }
}
