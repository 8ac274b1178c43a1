namespace Orleans.Replication.Model;

/// <summary>Why a group does not serve some data. Nothing was written. The numbers are sent between processes.</summary>
internal enum RefusalCode
{
    None = 0,

    /// <summary>The data has left the group.</summary>
    Left = 1,

    /// <summary>A gate is closed. The call will succeed soon, here or elsewhere.</summary>
    Moving = 2,

    /// <summary>An operator replaces the entry, or a unique index is built. The write will succeed soon, in this group.</summary>
    Replacing = 3,

    /// <summary>Another state has the key of a unique index. A repetition is refused again. See <see cref="DuplicateRefusal"/>.</summary>
    Duplicate = 4,
}

/// <summary>Keeps a <see cref="RefusalCode"/> in <see cref="Exception.HResult"/>, so that callers get the same types as ever.</summary>
internal static class RefusalCodes
{
    /// <summary>The refusal of a part of a batch has no code, so callers look for this text: do not change it.</summary>
    public const string MovingText = "is being moved to another group";

    /// <summary>The bits for a failure, and for a code that is not Microsoft's.</summary>
    private const int Facility = unchecked((int)0xA052_0000);

    public static RefusalCode Of(Exception error) =>
        (error.HResult & ~ushort.MaxValue) == Facility ? (RefusalCode)(error.HResult & ushort.MaxValue) : RefusalCode.None;

    /// <summary>Adds the code that came with the message of a group.</summary>
    public static ReplicationException WithCode(this ReplicationException error, int code)
    {
        if (code == 0 && error.Message.Contains($"' {MovingText}. Retry in a moment.", StringComparison.Ordinal))
            code = (int)RefusalCode.Moving;
        if (code != 0)
            error.HResult = Facility | (code & ushort.MaxValue);
        return error;
    }
}
