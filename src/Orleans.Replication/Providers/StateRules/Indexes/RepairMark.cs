using System.Text;
using Orleans.Replication.Data;
using Orleans.Replication.Raft;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;
using static Orleans.Replication.Providers.StateRules.Indexes.IndexTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Makes a unique index incomplete while the <see cref="IndexAudit"/> repairs it. The mark is the record of a skipped state
/// under a key that no state has. So it outlasts a leader, and all processes treat it like any other gap.
/// </summary>
internal static class RepairMark
{
    public const string Reason = "Some states have the keys of another build. They are being repaired.";

    public static bool IsIn(IStateReader index, DeclaredIndex declared) =>
        index.TryGet(new IndexKeys(declared.Index.Name).Skipped(declared.State.Source.Prefix), out _);

    /// <param name="skipped">The key of a skipped state.</param>
    public static bool Is(ReadOnlySpan<byte> skipped, StateSource source) => skipped.SequenceEqual(source.Prefix);

    public static Command Set(IndexHeader header) =>
        ToCommand(header, StepKind.Retry, Encoding.UTF8.GetBytes(Reason), [header.Source.Prefix]);

    /// <remarks>The step finds no such state, so it deletes the record.</remarks>
    public static Command Remove(IndexHeader header) => ToCommand(header, StepKind.Retry, default, [header.Source.Prefix]);
}
