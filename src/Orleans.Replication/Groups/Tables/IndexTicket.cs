namespace Orleans.Replication.Groups.Tables;

/// <summary>
/// The <see cref="Raft.Command.Ticket"/> of a command that may add a key to a unique index: <c>2 | indexes | other ticket</c>.
/// No other ticket begins with that byte.
/// </summary>
/// <param name="Indexes">The unique indexes that the writer declares; empty if the command names none.</param>
/// <param name="Other">The ticket that the command would have without them.</param>
internal readonly record struct IndexTicket(ReadOnlyMemory<byte> Indexes, ReadOnlyMemory<byte> Other)
{
    /// <summary>The cluster version that has this ticket.</summary>
    public const int Since = 10;

    private const byte Mark = 2;

    public static IndexTicket Decode(ReadOnlyMemory<byte> ticket)
    {
        if (ticket.Span is not [Mark, ..])
            return new(default, ticket);
        var reader = FieldReader.Body(ticket[1..]);
        return new(reader.Bytes(), reader.Rest());
    }

    public byte[] Encode() => FieldWriter.Key().Byte(Mark).Bytes(Indexes.Span).Rest(Other.Span).ToArray();
}
