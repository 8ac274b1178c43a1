// Orleans sends the full name of an exception to other silos, so this type keeps the namespace of the releases.
namespace Orleans.Replication.Tables;

/// <summary>This silo cannot read a command or a record: it is malformed, has another type, or was written by a newer version.</summary>
internal sealed class UnreadableStateException(string message, Exception? innerException = null) : Exception(message, innerException);
