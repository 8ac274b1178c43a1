namespace Orleans.Replication.Groups.States;

/// <summary>The caller of an operation has other types than the leader, and the leader must see them to compare them.</summary>
internal sealed class LayoutNeededException() : Exception("It has not received the layout of the caller's types.");
