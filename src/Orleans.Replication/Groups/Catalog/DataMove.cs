namespace Orleans.Replication.Groups.Catalog;

internal sealed partial class DataMove
{
    /// <summary>True until the move is done or cancelled. Meanwhile, it controls the gates of its groups.</summary>
    public bool IsActive => Phase is not (MovePhase.Done or MovePhase.Cancelled);

    /// <summary>True while workers copy records to the target.</summary>
    public bool IsCopying => Phase is MovePhase.Copying or MovePhase.Holding;
}
