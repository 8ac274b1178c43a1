using System.Collections;
using System.Globalization;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Records;
using Orleans.Transactions;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>
/// The members of a record that the classes of this build lack, with the objects to which they belong. A save adds them to
/// the output of the serializer, so that another build finds them again. It does not change, and describes one version of the
/// record. Not thread-safe.
/// </summary>
internal sealed class KeptMembers
{
    private readonly ReadOnlyMemory<byte> _record;
    private readonly Binding[] _bindings;
    private readonly Lineage _lineage;

    private KeptMembers(ReadOnlyMemory<byte> record, BoundRecord bound, Lineage lineage)
    {
        _record = record;
        _bindings = bound.Bindings;
        _lineage = lineage;
    }

    /// <summary>Call it before the application can change the value.</summary>
    /// <param name="record">Its memory must never change.</param>
    /// <param name="value">What the serializer has read from the record.</param>
    /// <returns>Null if a save has nothing to keep.</returns>
    public static KeptMembers? Find(RecordFormat format, ReadOnlyMemory<byte> record, object? value, KeptRules rules) =>
        Find(format, record, value, rules, out _);

    /// <summary>Like the other <c>Find</c>. It asks the cluster only about a member that the known contracts lack.</summary>
    /// <exception cref="ReplicationUnavailableException">The contracts are needed, and cannot be read now.</exception>
    public static async ValueTask<KeptMembers?> FindAsync(
        RecordFormat format, ReadOnlyMemory<byte> record, object? value, IKeptRules rules, KeptState state, CancellationToken cancellationToken)
    {
        var known = rules.Find(state);
        var kept = Find(format, record, value, known, out var areAllNoted);
        if (areAllNoted)
            return kept;
        var latest = await rules.FindAsync(state, cancellationToken).ConfigureAwait(false);
        return latest.History == known.History ? kept : Find(format, record, value, latest);
    }

    /// <summary>Adds the members to a new record. Call it before the application can change the value.</summary>
    /// <param name="written">What the serializer has written for the value.</param>
    /// <returns>The same memory if no member is left.</returns>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public ReadOnlyMemory<byte> AddTo(ReadOnlyMemory<byte> written, object? value, StateOrigin origin)
    {
        BoundRecord next;
        try
        {
            next = BoundRecord.Bind(_lineage.Format, written, value);
        }
        catch (InvalidDataException error)
        {
            return GiveUp(written, error.Message);
        }

        var stored = BoundRecord.Restore(_lineage.Format, _record, _bindings);
        DropUnwanted(stored.Root, _lineage.Rules.History, []);
        var hasAdded = false;
        Dictionary<RecordNode, RecordNode> equals = [];
        foreach (var matcher in MatchStates(stored, next.Root, origin))
        {
            NoteRemoved(new(matcher));
            foreach (var (node, predecessor) in matcher.Predecessors)
            {
                hasAdded |= Inherit(node, predecessor);
                if (predecessor.Uses > 1 && predecessor.Digest == node.Digest)
                    equals.TryAdd(predecessor, node);
            }
        }

        return hasAdded ? _lineage.Format.Write(next.Parsed, _lineage.Shapes, Resolve) : written;

        // A kept member can refer to an object that the class has too. Both go on sharing it.
        RecordNode Resolve(RecordNode node)
        {
            if (node.Source == next.Root.Source || node.Value is null || node.Fields is null
                || (next.ByValue.GetValueOrDefault(node.Value) ?? equals.GetValueOrDefault(node)) is not { } successor)
                return node;
            successor.Uses++;
            return successor;
        }
    }

    /// <summary>Call it if the members cannot be added to a record.</summary>
    /// <returns>That record, if the loss is accepted.</returns>
    /// <exception cref="ArgumentException">The loss is not accepted.</exception>
    public ReadOnlyMemory<byte> GiveUp(ReadOnlyMemory<byte> written, string reason = "The new record cannot be read with it.") =>
        _lineage.Rules.AcceptsLoss ? written : throw _lineage.Rules.Refuse(reason);

    /// <summary>Returns what the save after this one must keep. Call it right after <see cref="AddTo"/>, with its result.</summary>
    public KeptMembers? After(ReadOnlyMemory<byte> record, object? value)
    {
        try
        {
            var bound = BoundRecord.Bind(_lineage.Format, record, value);
            foreach (var decoded in _bindings.Where(binding => binding.IsDecoded))
                bound.ByValue.GetValueOrDefault(decoded.Value!)?.IsDecoded = true;
            var isNeeded = DropUnwanted(bound.Root, _lineage.Rules.History, []) || _lineage.Removed?.Any() == true;
            return isNeeded ? new(record, bound, _lineage) : null;
        }
        catch (InvalidDataException) when (_lineage.Rules.AcceptsLoss)
        {
            return null;
        }
    }

    /// <param name="areAllNoted">False if the record has a member that neither this build nor the rules know.</param>
    private static KeptMembers? Find(RecordFormat format, ReadOnlyMemory<byte> record, object? value, KeptRules rules, out bool areAllNoted)
    {
        areAllNoted = true;
        BoundRecord bound;
        try
        {
            bound = BoundRecord.Bind(format, record, value);
        }
        catch (InvalidDataException)
        {
            return null;
        }

        if (!DropUnwanted(bound.Root, rules.History, []))
            return null;
        areAllNoted = !bound.Root.FindObjects().Exists(node => node.Unknown?.Exists(member => member.Name is null) == true);

        // A literal is the same object wherever it is used, and a converter may return a shared object too.
        foreach (var (part, node) in bound.ByValue)
            node.IsDecoded = part is string text ? !ReferenceEquals(string.IsInterned(text), text) : node.Class is not null || part is IEnumerable;
        return new(record, bound, new(format, rules, bound.Parsed.Shapes));
    }

    /// <returns>True if an unknown member is left in the node or below it.</returns>
    private static bool DropUnwanted(RecordNode node, MemberHistory? history, HashSet<RecordNode> seen)
    {
        if (node.Fields is null || !seen.Add(node))
            return false;
        RuntimeHelpers.EnsureSufficientExecutionStack();
        node.Unknown = node.Unknown is null || history is null ? null :
        [
            .. from member in node.Unknown
               let found = history.Find(node.Class!.Type, member.Field.Key)
               where found.Fate != MemberFate.Drop
               select member with { Name = found.Name, IsNeeded = found.Fate == MemberFate.Keep },
        ];
        var isLeft = node.Unknown is [_, ..];
        if (node.Class is not { IsOfApplication: true } owner)
            return node.Children.Aggregate(isLeft, (any, child) => DropUnwanted(child, history, seen) || any);

        // An object belongs to the member that stores it, and not to a getter that shows it too.
        var inner = node.Members!.Values.Where(field => field.Node.Fields is not null)
            .Select(field => (field.Node, History: history?.Inside(owner.Type, field.Key))).OrderBy(one => one.History is null);
        return inner.Aggregate(isLeft, (any, one) => DropUnwanted(one.Node, one.History, seen) || any);
    }

    private static bool Inherit(RecordNode node, RecordNode predecessor)
    {
        var lacking = predecessor.Unknown?.FindAll(member => !node.Fields!.Exists(field => field.Key == member.Field.Key)) ?? [];
        node.Fields!.AddRange(lacking.Select(member => member.Field));
        return lacking.Count > 0;
    }

    /// <summary>Returns the committed state and the prepared ones of a <see cref="TransactionalStateRecord{TState}"/>.</summary>
    private IEnumerable<(long Sequence, RecordNode State)> VersionsIn(RecordNode record)
    {
        var committed = (Owner: record, Sequence: "CommittedSequenceId", State: "CommittedState");
        var pending = record.Members?.GetValueOrDefault("PendingStates")?.Node.Items ?? [];
        foreach (var (owner, sequence, state) in pending.Select(item => (item.Value, "SequenceId", "State")).Prepend(committed))
        {
            if (owner.Members?.GetValueOrDefault(state) is not { Node.Value: not null } found)
                continue;
            var number = owner.Members.GetValueOrDefault(sequence) is { } stored ? _lineage.Format.TextOf(stored.Node, typeof(long)) : null;
            yield return (long.Parse(number ?? "0", CultureInfo.InvariantCulture), found.Node);
        }
    }

    /// <summary>A record has one state, unless it is transactional. Then each version is a changed copy of the one before it.</summary>
    private IEnumerable<ObjectMatcher> MatchStates(BoundRecord stored, RecordNode root, StateOrigin origin)
    {
        if (root.Class?.Type is not { IsGenericType: true } type || type.GetGenericTypeDefinition() != typeof(TransactionalStateRecord<>))
        {
            yield return new(stored.Root, root, origin, FindFormer);
            yield break;
        }

        var former = VersionsIn(stored.Root).ToList();
        RecordNode? before = null;
        foreach (var (sequence, state) in VersionsIn(root))
        {
            before = stored.ByValue.GetValueOrDefault(state.Value!) ?? before
                ?? former.LastOrDefault(version => version.Sequence < sequence).State ?? former.FirstOrDefault().State;
            if (before is not null)
                yield return new(before, state, StateOrigin.DeepCopy, FindFormer);
        }

        RecordNode? FindFormer(object value) =>
            stored.ByValue.GetValueOrDefault(value) ?? (_lineage.Removed?.TryGetValue(value, out var node) == true ? node : null);
    }

    /// <exception cref="ArgumentException">A value would get lost.</exception>
    private void NoteRemoved(RemovedObjects removed)
    {
        if (!_lineage.Rules.AcceptsLoss && removed.FindDoubt() is { } member)
        {
            throw _lineage.Rules.Refuse(
                $"The object with '{member}' was replaced, and nothing shows whether a new object is a changed copy of it. "
                + "To keep the value, change the object that was read; in a replicated dictionary, do that in an operation. "
                + "A new root keeps its own values if the write has an expectedVersion. "
                + "To end the value, remove the object or clear the state in one write, and add the new object in the next.");
        }

        foreach (var node in removed.All.Where(node => node.Value is not null && removed.HasValue(node)))
            (_lineage.Removed ??= []).AddOrUpdate(node.Value!, node);
    }

    /// <summary>What all versions since the read share.</summary>
    /// <param name="Shapes">Those of the record that was read.</param>
    private sealed record Lineage(RecordFormat Format, KeptRules Rules, Dictionary<string, string> Shapes)
    {
        /// <summary>The objects with kept values that a save has removed, for as long as the grain can add one of them again.</summary>
        public ConditionalWeakTable<object, RecordNode>? Removed { get; set; }
    }
}
