namespace Orleans.Replication.Libp2p;

/// <summary>
/// Base class of all exceptions of this host. The message contains what was requested, what happened, and what to do. It derives from
/// <see cref="IOException"/>, so that code written for sockets handles it as a lost connection.
/// </summary>
/// <remarks>The public derived classes are the errors to which callers react in different ways.</remarks>
public class Libp2pException : IOException
{
    /// <summary>Creates the exception.</summary>
    /// <param name="message">What was requested, what happened, and what to do.</param>
    /// <param name="innerException">The cause, if there is one.</param>
    public Libp2pException(string message, Exception? innerException = null)
        : base(message, innerException)
    {
    }
}

/// <summary>A connection could not be secured: the remote peer closed the connection, sent malformed data, or did not prove its identity.</summary>
public sealed class HandshakeFailedException : Libp2pException
{
    internal HandshakeFailedException(string message, Exception? innerException = null)
        : base(message, innerException)
    {
    }

    /// <summary>True when this host has dialled itself.</summary>
    public bool IsSelf { get; internal init; }
}
