using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Names the unique indexes of this silo in each command that may add a key (SAFETY 42). In a rollout, the leader may have
/// another build. It then checks the key if it has the index at all, and otherwise refuses the command.
/// </summary>
/// <remarks>Each index in the <see cref="IndexTicket"/> is <c>name | codec | source</c>.</remarks>
internal sealed class UniqueWrites(IEnumerable<StateIndex> indexes, KnownVersion version, IServiceProvider services) : IUniqueWrites
{
    /// <summary>On the leader, returns the indexes whose added keys it must check.</summary>
    /// <exception cref="CommandRefusedException">The command has written a state of an index that the leader lacks.</exception>
    public static DeclaredIndex[] FindChecked(IAccompaniedCommand command, DeclaredRules own)
    {
        var all = own.Unique;
        for (var reader = FieldReader.Body(IndexTicket.Decode(command.Ticket).Indexes); !reader.IsEnd;)
        {
            var name = reader.Text();
            var codec = reader.Text();
            var source = StateSource.Read(ref reader);
            var declared = Array.Find(own.Indexes, one => one.Index.Name == name && one.Index.Codec.Name == codec
                && one.State.Source.GrainType == source.GrainType && one.State.Source.StateName == source.StateName);
            if (declared is { Index.Unique: false })
                all = [.. all, declared];
            else if (declared is null && command.ChangedKeys.Any(key => source.IsState(key.Span) && command.Records.TryGet(key.Span, out _)))
                throw AddedKey.NotYet(name, "The leader does not declare it. Finish the rollout.");
        }

        return all;
    }

    public Func<IGroupClient, Command, CancellationToken, ValueTask<CommandResult>>? FindProposer(string provider)
    {
        if (DataNames.KindOf(provider) is not (DataNames.Storage or DataNames.States))
            return null;
        var unique = indexes.Distinct().Where(index => index.Unique)
            .Select(index => new Named(index, new(provider, index.GrainType, index.StateName))).ToArray();
        return unique.Length == 0 ? null : (group, command, stop) => ProposeAsync(unique, group, command, stop);
    }

    private ValueTask<CommandResult> ProposeAsync(Named[] unique, IGroupClient group, Command command, CancellationToken cancellationToken)
    {
        var named = Array.FindAll(unique, one => one.MayChange(command));
        var isCopy = command.Ticket.Span.SequenceEqual(UnindexableStateException.CopyTicket.Span);
        return named.Length == 0 || isCopy || !version.HasReached(IndexTicket.Since)
            ? group.ProposeAsync(command, cancellationToken)
            : ProposeNamedAsync(named, group, command, cancellationToken);
    }

    private async ValueTask<CommandResult> ProposeNamedAsync(
        Named[] named, IGroupClient group, Command command, CancellationToken cancellationToken)
    {
        var names = FieldWriter.Key();
        foreach (var (index, source) in named)
            names.Text(index.Name).Text(index.Codec.Name).Rest(source.Key);
        var ticket = new IndexTicket(names.ToArray(), command.Ticket);
        try
        {
            return await group.ProposeAsync(command with { Ticket = ticket.Encode() }, cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationException error) when (RefusalCodes.Of(error) == RefusalCode.Replacing)
        {
            if (!await AddsNoKeyAsync(named, group, command, cancellationToken).ConfigureAwait(false))
                throw;
            return await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// A leader without the selector cannot tell that a write keeps its keys. In grain storage, the writer can: the payload is the
    /// new record, and the command has no effect unless the former record has the expected version.
    /// </summary>
    private async Task<bool> AddsNoKeyAsync(Named[] named, IGroupClient group, Command command, CancellationToken cancellationToken)
    {
        if (DataNames.KindOf(named[0].Source.Provider) != DataNames.Storage)
            return false;
        var former = await group.FindAsync(command.Table, command.Key, cancellationToken).ConfigureAwait(false);
        foreach (var one in named)
        {
            var keys = await SelectAsync(one, command.Key, new StateRecord(command.Payload, version: 1), cancellationToken).ConfigureAwait(false);
            var kept = former is { } record && record.Version == command.ExpectedVersion
                ? await SelectAsync(one, command.Key, record, cancellationToken).ConfigureAwait(false)
                : null;
            if (keys is null || keys.Except(kept ?? [], ByteKeyComparer.Instance).Any())
                return false;
        }

        return true;
    }

    /// <returns>Null if the keys are unknown.</returns>
    private async Task<IReadOnlyList<byte[]>?> SelectAsync(
        Named named, ReadOnlyMemory<byte> key, StateRecord record, CancellationToken cancellationToken)
    {
        var (index, source) = named;
        var grain = source.GrainOf(key.Span);
        var open = typeof(RecordLayout).GetMethod(nameof(RecordLayout.OpenDecoder))!.MakeGenericMethod(index.StateType);
        try
        {
            var decode = (StateDecoder)open.Invoke(source.Layout, [source, services])!;
            var state = await decode(grain, key, record, cancellationToken).ConfigureAwait(false);
            var selection = state is null ? new([]) : Selection.Of(index, state, grain);
            return selection.Problem is null ? selection.Keys : null;
        }
        catch (Exception error) when (error is not (OperationCanceledException or OutOfMemoryException))
        {
            return null;
        }
    }

    private sealed record Named(StateIndex Index, StateSource Source)
    {
        /// <remarks>A transaction has no key, and may change any replicated state.</remarks>
        public bool MayChange(in Command command) =>
            command.Table == Source.Layout.Table && (command.Key.IsEmpty || Source.IsState(command.Key.Span));
    }
}
