namespace Orleans.Replication.Raft.Model;

/// <summary>What a command that runs on a nearly full disk does to the free space.</summary>
internal enum SpaceUse
{
    /// <summary>Writes little, and the amount does not grow with the data. Never waits.</summary>
    Small,

    /// <summary>Deletes records. The deletions take space until the next merge.</summary>
    Deletes,

    /// <summary>Replaces a record with one that is not larger (<see cref="Command.AddsNoData"/>).</summary>
    Replaces,

    /// <summary>One of many steps that copy records and delete the originals.</summary>
    Moves,

    /// <summary>Adds a small record, whose space no merge returns.</summary>
    Adds,
}

/// <summary>
/// A table that may write any amount while the disks are nearly full. The commands of other tables count as
/// <see cref="SpaceUse.Small"/>.
/// </summary>
internal interface ISpaceUser
{
    /// <summary>Called only if <see cref="IReplicatedTable.RunsOnFullDisk"/> is true for the command.</summary>
    SpaceUse UseOf(in Command command) => command.ExpectedVersion == 0 ? SpaceUse.Adds : SpaceUse.Deletes;
}
