using CsCheck;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Transactions;

/// <summary>What a replica does with the commands of transactional states, against the rules said plainly.</summary>
public sealed class TransactionStateTableTests
{
    private static readonly byte[] Key = TransactionStateTable.Header("p", GrainId.Create("t", "k"), "s");

    private static readonly Gen<TransactionalChange> Change = Gen.Select(
        Gen.Select(Gen.Long[1, 6], Gen.Byte).Array[0, 3], Gen.Long[0, 6], Gen.Bool, Gen.Long[0, 6], Gen.Bool).Select((prepares, commit, commits, abort, aborts) => new TransactionalChange(
            default, [.. prepares.Select(prepared => new PreparedState(prepared.Item1, default, new[] { prepared.Item2 }))], commits ? commit : null, aborts ? abort : null));

    [Fact]
    public void Changes_follow_the_contract_of_Orleans() => Change.Array[0, 20].Sample(changes =>
    {
        var model = new TableModel(new TransactionStateTable());
        var (committed, state, pending) = (0L, (byte?)null, new SortedDictionary<long, byte>());
        foreach (var change in changes)
        {
            var next = new SortedDictionary<long, byte>(pending.Where(p => change.AbortAfter is not { } abort || p.Key <= abort).ToDictionary());
            foreach (var prepared in change.Prepare.Where(p => p.Sequence > committed))
                next[prepared.Sequence] = prepared.State.Span[0];
            var commits = change.CommitUpTo > committed;
            var refused = commits && !next.ContainsKey(change.CommitUpTo!.Value);

            var result = model.Run(new Command(TransactionStateTable.TableName, Key, change.Encode()));
            Assert.Equal(refused ? CommandStatus.Rejected : CommandStatus.Ok, result.Status);
            if (refused)
                continue;
            pending = next;
            if (!commits)
                continue;
            (committed, state) = (change.CommitUpTo!.Value, next[change.CommitUpTo.Value]);
            pending = new(next.Where(p => p.Key > committed).ToDictionary());
        }

        Assert.Equal(committed, model.TryGet(Key, out var header) ? TransactionalHeader.Decode(header.Value).Committed : 0);
        Assert.Equal(state, model.TryGet(TransactionStateTable.Committed(Key), out var stored) ? stored.Value.Span[1] : null);
        var kept = model.ScanRange(TransactionStateTable.Prepared(Key, 0), TransactionStateTable.EndOfPrepared(Key));
        Assert.Equal(
            pending.Select(p => (p.Key, p.Value)),
            kept.Select(p => (PreparedState.Decode(p.Value.Value).Sequence, PreparedState.Decode(p.Value.Value).State.Span[0])));
    });
}
