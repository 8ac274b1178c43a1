using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Groups.Tables;

/// <summary>
/// The part of a group's state that belongs to one provider: its records, and the typed commands that change them. The leader decodes and validates each command, no matter whether it comes from
/// this silo, another silo or a client. A malformed command is refused, and nothing is written.
/// </summary>
/// <remarks>
/// Commands, records and answers start with <see cref="FieldWriter.Format"/>; each table defines the rest. The tables have the following keys, where a grain is its type and its key:
/// <code>
/// states            grain | state name
/// collections       grain | state name | kind | item
/// read-leases       grain type | state name | grain key
/// grain-storage     provider | grain | state name
/// journals          provider | grain | kind | number of an event
/// durable-journals  provider | kind | journal id | number of a segment
/// transactions      provider | grain | state name | kind | sequence number
/// type-names        class name | alias
/// reminders         service id | hash of the grain | grain | reminder name
/// grain-directory   directory | kind | silo, in the list of its grains | grain
/// activation-leases kind | silo
/// membership        cluster id | kind | silo
/// store-moves       name of the move
/// stream-positions  provider | number of queues | queue
/// shards            shard set
/// catalog           name, without its length
/// fences            provider | grain type | state name; or 0 | provider | source group, for a move
/// moves             name in the catalog | source group
/// incarnations      group
/// sites             peer id
/// token-floor       0
/// indexes           0 | name, for a header; or 1 | name | kind | key
/// feeds             0 | name, for a header; or 1 | name | kind | index | grain key
/// expiry            provider | grain type | state name
/// member-rules      peer id
/// </code>
/// </remarks>
/// <typeparam name="TCommand">The type of a decoded command.</typeparam>
internal abstract class ProviderTable<TCommand>(string name) : IReplicatedTable, IPrefetchedTable
{
    /// <inheritdoc/>
    public string Name => name;

    /// <inheritdoc/>
    public virtual bool DescribesCluster => false;

    /// <inheritdoc/>
    /// <exception cref="UnreadableStateException">The command is malformed, or has a later format.</exception>
    public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => Apply(Read(context.Key, context.Payload), context, state);

    /// <inheritdoc/>
    public virtual bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload)
    {
        try
        {
            return RunsOnFullDisk(Read(key, payload));
        }
        catch (UnreadableStateException)
        {
            return false;
        }
    }

    /// <inheritdoc/>
    public virtual string Describe(in Command command) => $"key {Convert.ToHexString(command.Key.Span)}";

    /// <inheritdoc/>
    public virtual void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
    {
    }

    /// <inheritdoc/>
    public virtual void Changed(in RecordChange change)
    {
    }

    /// <inheritdoc/>
    public virtual void Reset()
    {
    }

    /// <inheritdoc/>
    public virtual void Applied(long lastCommand)
    {
    }

    /// <summary>Decodes a whole command. Throws to refuse the command.</summary>
    protected abstract TCommand Decode(ref FieldReader payload);

    /// <summary>
    /// Returns true when the command can be applied and every silo can read the records that it writes: its values are valid, and the provider uses such keys. Throwing also refuses the command.
    /// </summary>
    protected abstract bool Validate(in TCommand command, FieldReader key);

    /// <summary>Applies a valid command. The group has already checked <see cref="Command.ExpectedVersion"/>.</summary>
    /// <returns>The outcome. <see cref="CommandOutcome.Rejected"/> means that a condition of the command is not met.</returns>
    protected abstract CommandOutcome Apply(in TCommand command, in CommandContext context, IStateTransaction state);

    /// <inheritdoc cref="IReplicatedTable.RunsOnFullDisk"/>
    protected virtual bool RunsOnFullDisk(in TCommand command) => false;

    /// <summary>Decodes and validates a command.</summary>
    /// <exception cref="UnreadableStateException">The command is malformed, or has a later format.</exception>
    protected TCommand Read(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload)
    {
        try
        {
            var reader = FieldReader.Record(payload);
            var command = Decode(ref reader);
            if (reader.IsEnd && key.Length <= FieldWriter.MaxKeyBytes && Validate(command, FieldReader.Key(key)))
                return command;
        }
        catch (Exception error) when (error is not (UnreadableStateException or OutOfMemoryException))
        {
            throw Malformed(error);
        }

        throw Malformed(null);
    }

    private UnreadableStateException Malformed(Exception? error) =>
        new($"A command for table '{name}' is malformed, or newer than the version of the leader. Update the leader's silo, or the sender of the command.", error);
}

/// <summary>A remote table with commands that no release sends from a client or from a silo without a replica.</summary>
internal interface IRestrictedTable : IRemoteTable
{
    /// <summary>Checks a command of a caller that is not a member, on the silo that has received it.</summary>
    /// <returns>What the caller may not do, such as "remove a name"; null to allow the command.</returns>
    ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken);
}

/// <summary>Marks a table that clients and silos without a replica may access.</summary>
internal interface IRemoteTable
{
    /// <summary>Checks that a table exists, and that clients and silos without a replica may access it.</summary>
    /// <exception cref="ReplicationConfigurationException">This silo has no such table.</exception>
    /// <exception cref="ArgumentException">Only silos with a replica may access the table.</exception>
    static IRemoteTable Require(RaftGroup group, string table)
    {
        var found = group.Tables.FirstOrDefault(known => known.Name == table)
            ?? throw new ReplicationConfigurationException($"Group '{group.Name}' has no table '{table}' on silo {group.LocalId}. Add the provider or feature that uses this table to the silos with replicas too.");
        return found as IRemoteTable
            ?? throw new ArgumentException($"Table '{table}' is only for silos with a replica. Nothing was written.");
    }
}
