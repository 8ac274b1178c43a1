using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Providers.States;

/// <summary>
/// The state of a recipe that needs no record while it is empty, such as a released lock. The leader
/// deletes it after any operation. Implement the members explicitly, so that the tool does not show them.
/// </summary>
internal interface IDeletedWhenEmpty
{
    bool IsEmpty { get; }

    /// <summary>True if the record must also stay while the dictionary with the same name exists.</summary>
    bool MarksDictionary => false;
}

/// <summary>Decides on the leader whether an <see cref="IDeletedWhenEmpty"/> goes. The default keeps all.</summary>
/// <param name="tables">Null if the command cannot open another table.</param>
/// <param name="collections">The table of collections, if the command has opened it.</param>
internal readonly struct EmptyStates(IOtherTables? tables, IStateReader? collections)
{
    public static EmptyStates OfCommand(in CommandContext context) => new(context.OtherTables, null);

    /// <remarks>Only marks go, because the transaction may have written a mark only to check it.</remarks>
    public static EmptyStates OfTransaction(IStateReader? collections) => new(null, collections);

    /// <summary>True if the dictionary with the name of a state has a record.</summary>
    public static bool HasDictionary(IStateReader collections, ReadOnlySpan<byte> key) =>
        collections.TryGet([.. key, CollectionKeys.DictionaryHeader], out _);

    /// <summary>Prepares the deletion of a state, if it is empty.</summary>
    /// <param name="state">The state after an operation.</param>
    /// <param name="key">Its key.</param>
    /// <param name="exists">Whether it has a record.</param>
    /// <returns>True if the caller must delete the record, or not create it.</returns>
    public bool TryGiveUp(object? state, ReadOnlySpan<byte> key, bool exists)
    {
        if (state is not IDeletedWhenEmpty { IsEmpty: true } empty)
            return false;
        if (empty.MarksDictionary)
            return (collections ?? tables?.Open(ICollectionsTable.TableName)) is { } items && !HasDictionary(items, key);
        if (tables is null)
            return false;
        if (exists && state is IHasTokens)
            TokenFloorTable.Raise(tables);
        return true;
    }
}
