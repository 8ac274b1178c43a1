using System.Text;
using Orleans.Replication.Data;
using Orleans.Replication.Raft;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;
using static Orleans.Replication.Providers.StateRules.Indexes.IndexTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Makes an index incomplete until the <see cref="IndexAudit"/> has compared all states: after a change of its selector, or
/// after the first repair of a unique index. The mark is the record of a skipped state under a key that no state has. So it
/// outlasts a leader, and all processes treat it like any other gap.
/// </summary>
internal static class RepairMark
{
    public const string Reason = "Some states have the keys of another build. They are being repaired.";

    public const string OfSelector = "Its selector has changed, so all states are being compared with their keys.";

    public static bool IsIn(IStateReader index, DeclaredIndex declared) =>
        index.TryGet(new IndexKeys(declared.Index.Name).Skipped(declared.State.Source.Prefix), out _);

    /// <param name="skipped">The key of a skipped state.</param>
    public static bool Is(ReadOnlySpan<byte> skipped, StateSource source) => skipped.SequenceEqual(source.Prefix);

    public static Command Set(IndexHeader header) =>
        ToCommand(header, StepKind.Retry, Encoding.UTF8.GetBytes(Reason), [header.Source.Prefix]);

    /// <remarks>The step finds no such state, so it deletes the record.</remarks>
    public static Command Remove(IndexHeader header) => ToCommand(header, StepKind.Retry, default, [header.Source.Prefix]);
}
