using System.ComponentModel;
using System.Runtime.InteropServices;

namespace Orleans.Replication;

// In the first release, every replica ran every operation, so operations needed versions and a shared seed. Now only the
// leader runs them. New code needs nothing in this file.

/// <summary>
/// Refuses an operation with <see cref="OperationNotYetAvailableException"/> while the leader's
/// <c>RaftReplicationOptions.OperationsVersion</c> is lower than <paramref name="version"/>.
/// </summary>
/// <param name="version">The operations version that introduced this operation type.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Struct, Inherited = false)]
public sealed class SinceVersionAttribute(int version) : Attribute
{
    /// <summary>The operations version that introduced this operation type.</summary>
    public int Version { get; } = version;
}

/// <summary>Marks a large state. Not needed: the leader caches every state of 16 KiB or more between operations.</summary>
/// <param name="sinceVersion">The operations version that introduced the attribute.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
[AttributeUsage(AttributeTargets.Class, Inherited = false)]
public sealed class LargeStateAttribute(int sinceVersion) : Attribute
{
    /// <summary>The operations version that introduced the attribute.</summary>
    public int SinceVersion { get; } = sinceVersion;
}

[StructLayout(LayoutKind.Auto)]
public readonly partial struct OperationContext
{
    /// <summary>A seed for a random number generator, different for each operation, also within a transaction.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public ulong Seed { get => IsInner && field == 0 ? OperationScope.Running.Seed : field; init; }

    /// <summary>The <c>RaftReplicationOptions.OperationsVersion</c> of the leader, which runs the operation. Default: 1.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public int Version { get => field != 0 ? field : IsInner ? OperationScope.Running.Version : 1; init; }
}

public partial interface IReplicationGroup
{
    /// <summary>
    /// The <c>RaftReplicationOptions.OperationsVersion</c> of this silo. In a client or a silo without a replica: the
    /// highest one that a silo has reported, and 1 before the first answer.
    /// </summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    int OperationsVersion => 1;
}

public sealed partial class OperationNotYetAvailableException
{
    /// <summary>Creates the exception for an operation with a <see cref="SinceVersionAttribute"/>.</summary>
    /// <param name="operation">The operation's type.</param>
    /// <param name="requiredVersion">See <see cref="RequiredVersion"/>.</param>
    /// <param name="versionInForce">See <see cref="VersionInForce"/>.</param>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public OperationNotYetAvailableException(string operation, int requiredVersion, int versionInForce)
        : this(operation, $"The operation needs OperationsVersion {requiredVersion}, and the leader has {versionInForce}.") =>
        (RequiredVersion, VersionInForce) = (requiredVersion, versionInForce);

    /// <summary>The version in the operation's <see cref="SinceVersionAttribute"/>; 0 if the leader cannot read the operation.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    [Id(2)]
    public int RequiredVersion { get; private set; }

    /// <summary>The operations version of the leader; 0 if the leader cannot read the operation.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    [Id(3)]
    public int VersionInForce { get; private set; }
}
