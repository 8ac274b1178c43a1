using System.ComponentModel;

namespace Orleans.Replication;

// Assemblies that were compiled against the first release call these constructors.

public partial class ReplicationUnavailableException
{
    /// <summary>Creates the exception without an inner exception.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public ReplicationUnavailableException(string message)
        : this(message, null)
    {
    }
}

public sealed partial class ReplicationBusyException
{
    /// <summary>Creates the exception without an inner exception.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public ReplicationBusyException(string message)
        : this(message, null)
    {
    }
}

public sealed partial class ReplicationOutcomeUnknownException
{
    /// <summary>Creates the exception without an inner exception.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public ReplicationOutcomeUnknownException(string message)
        : this(message, null)
    {
    }
}

public sealed partial class ReplicationConfigurationException
{
    /// <summary>Creates the exception without an inner exception.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public ReplicationConfigurationException(string message)
        : this(message, null)
    {
    }
}
