using System.Runtime.CompilerServices;
using Orleans.Transactions;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>
/// The members of a record that the classes of this build lack, with the objects to which they belong. A save adds them to
/// the output of the serializer, so that another build finds them again. It does not change, and describes one version of the
/// record. Not thread-safe.
/// </summary>
internal sealed class KeptMembers
{
    private readonly BoundRecord _record;
    private readonly Lineage _lineage;

    private KeptMembers(BoundRecord record, Lineage lineage)
    {
        _record = record;
        _lineage = lineage;
    }

    /// <summary>Call it before the application can change the value.</summary>
    /// <param name="value">What the serializer has read from the record.</param>
    /// <returns>Null if a save has nothing to keep.</returns>
    public static KeptMembers? Find(RecordFormat format, ReadOnlyMemory<byte> record, object? value, KeptRules rules)
    {
        BoundRecord bound;
        try
        {
            bound = new(format, record, value);
        }
        catch (InvalidDataException)
        {
            return null;
        }

        if (!DropUnwanted(bound.Root, rules.History, []))
            return null;
        var lineage = new Lineage(format, rules, bound.Parsed.Shapes);
        foreach (var part in bound.Root.FindObjects().SelectMany(node => node.Children).Where(part => !part.IsBlank))
        {
            // A literal of the application is the same object wherever it is used.
            var isDecoded = part.Value is string text
                ? !ReferenceEquals(string.IsInterned(text), text)
                : part is { Fields: not null, Value: not (null or ValueType) };
            if (isDecoded)
                lineage.Decoded.TryAdd(part.Value!, null);
        }

        return new(bound, lineage);
    }

    /// <summary>Adds the members to a new record. Call it before the application can change the value.</summary>
    /// <param name="written">What the serializer has written for the value.</param>
    /// <returns>The same memory if no member is left.</returns>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public ReadOnlyMemory<byte> AddTo(ReadOnlyMemory<byte> written, object? value)
    {
        BoundRecord next;
        try
        {
            next = new(_lineage.Format, written, value);
        }
        catch (InvalidDataException error)
        {
            return GiveUp(written, error.Message);
        }

        var hasAdded = false;
        Dictionary<RecordNode, RecordNode> equals = [];
        foreach (var (former, state) in PairStates(next.Root))
        {
            var succession = new Succession(former, state, FindFormer, part => _lineage.Decoded.TryGetValue(part, out _));
            if (!_lineage.Rules.AcceptsLoss && succession.FindDoubt() is { } member)
            {
                throw _lineage.Rules.Refuse(
                    $"The item with '{member}' was replaced, and nothing shows whether a new item is a changed copy of it. On a replicated "
                    + "state or dictionary, use an operation or UpdateAsync, which can follow each object.");
            }

            foreach (var (node, predecessor) in succession.Predecessors)
            {
                hasAdded |= Inherit(node, predecessor);
                if (predecessor.Uses > 1 && predecessor.Digest == node.Digest)
                    equals.TryAdd(predecessor, node);
            }

            foreach (var node in succession.Removed.Where(node => node.Value is not ValueType && succession.FindValue(node) is not null))
                _lineage.Removed.AddOrUpdate(node.Value!, node);
        }

        return hasAdded ? _lineage.Format.Write(next.Parsed, _lineage.Shapes, Resolve) : written;

        // A kept member can refer to an object that the class has too. Both go on sharing it.
        RecordNode Resolve(RecordNode node)
        {
            if (node.Source == next.Root.Source || node.Value is null || node.Fields is null
                || (next.ByObject.GetValueOrDefault(node.Value) ?? equals.GetValueOrDefault(node)) is not { } successor)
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
            var bound = new BoundRecord(_lineage.Format, record, value);
            return DropUnwanted(bound.Root, _lineage.Rules.History, []) || _lineage.Removed.Any() ? new(bound, _lineage) : null;
        }
        catch (InvalidDataException) when (_lineage.Rules.AcceptsLoss)
        {
            return null;
        }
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
               select member with { Name = found.Name ?? member.Name, IsNeeded = found.Fate == MemberFate.Keep },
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
    private static IEnumerable<(long Sequence, RecordNode State)> VersionsIn(RecordNode record)
    {
        var committed = (Owner: record, Sequence: "CommittedSequenceId", State: "CommittedState");
        var pending = record.Members?.GetValueOrDefault("PendingStates")?.Node.Items ?? [];
        foreach (var (owner, sequence, state) in pending.Select(item => (item, "SequenceId", "State")).Prepend(committed))
        {
            if (owner.Members?.GetValueOrDefault(state) is { Node.Value: not null } found)
                yield return (owner.Members.GetValueOrDefault(sequence)?.Node.Value as long? ?? 0, found.Node);
        }
    }

    /// <summary>A record has one state, unless it is transactional. Then each version is a changed copy of the one before it.</summary>
    private IEnumerable<(RecordNode Former, RecordNode State)> PairStates(RecordNode root)
    {
        if (root.Class?.Type is not { IsGenericType: true } type || type.GetGenericTypeDefinition() != typeof(TransactionalStateRecord<>))
        {
            yield return (_record.Root, root);
            yield break;
        }

        var former = VersionsIn(_record.Root).ToList();
        RecordNode? before = null;
        foreach (var (sequence, state) in VersionsIn(root))
        {
            before = _record.ByObject.GetValueOrDefault(state.Value!) ?? before
                ?? former.LastOrDefault(version => version.Sequence < sequence).State ?? former.FirstOrDefault().State;
            if (before is not null)
                yield return (before, state);
        }
    }

    private RecordNode? FindFormer(object value) =>
        _record.ByObject.GetValueOrDefault(value) ?? (_lineage.Removed.TryGetValue(value, out var node) ? node : null);

    /// <summary>What all versions since the read share. The entries of its tables end with their objects.</summary>
    /// <param name="Shapes">Those of the record that was read.</param>
    private sealed record Lineage(RecordFormat Format, KeptRules Rules, Dictionary<string, string> Shapes)
    {
        /// <summary>The texts and objects that the read has created.</summary>
        public ConditionalWeakTable<object, object?> Decoded { get; } = [];

        /// <summary>The objects with kept values that a save has removed. The grain may add one of them again.</summary>
        public ConditionalWeakTable<object, RecordNode> Removed { get; } = [];
    }
}
