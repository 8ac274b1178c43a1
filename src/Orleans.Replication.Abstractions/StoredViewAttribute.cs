namespace Orleans.Replication;

/// <summary>
/// Stores snapshots of a journaled grain's view, so that an activation replays only the events after the last one. Put it on
/// the class of the view. The events are kept. All data needs an <c>[Id]</c>, and a cache needs <c>[NonSerialized]</c>:
/// a view that would lose the value of another field is not stored.
/// </summary>
/// <param name="version">
/// A snapshot of another version is not used. A change of the view, or of the code that applies events, is noticed without it.
/// Raise it if the same code gives another view, for example because of a setting.
/// </param>
[AttributeUsage(AttributeTargets.Class, Inherited = false)]
public sealed class StoredViewAttribute(int version) : Attribute
{
    /// <summary>The version of the code that builds the view.</summary>
    public int Version { get; } = version;

    /// <summary>The number of events between two snapshots; at least 1. Default: 1,000.</summary>
    public int Every { get; set; } = 1000;
}
