namespace Orleans.Replication.Groups.States;

/// <summary>The table of replicated states, as its readers see it. The provider of the states runs its commands.</summary>
internal interface IStatesTable
{
    /// <summary>The table's name.</summary>
    const string TableName = "states";

    /// <summary>The latest changes, for watchers.</summary>
    StateHistory History { get; }
}
