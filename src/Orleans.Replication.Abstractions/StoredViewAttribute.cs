namespace Orleans.Replication;

/// <summary>
/// Stores snapshots of a journaled grain's view, so that an activation replays only the events after the last one. Put it on
/// the class of the view. The events are kept. All data needs an <c>[Id]</c>, and a cache needs <c>[NonSerialized]</c>:
/// a view that would lose the value of another field is not stored.
/// </summary>
/// <param name="version">
/// Raise it whenever the same events would give another view, for example after a correction of an <c>Apply</c> method. A
/// snapshot of another version is not used.
/// </param>
[AttributeUsage(AttributeTargets.Class, Inherited = false)]
public sealed class StoredViewAttribute(int version) : Attribute
{
    /// <summary>The version of the code that builds the view.</summary>
    public int Version { get; } = version;

    /// <summary>The number of events between two snapshots; at least 1. Default: 1,000.</summary>
    public int Every { get; set; } = 1000;
}
