namespace Orleans.Replication;

/// <summary>Names of groups.</summary>
public static class ReplicationGroups
{
    /// <summary>The group that every silo has. It is used wherever no other group is specified.</summary>
    public const string Default = "default";
}
