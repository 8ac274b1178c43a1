using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>Reads and extends the <see cref="TypeNameTable"/>, with or without a replica.</summary>
/// <param name="services">The group exists only after replication has started, so it cannot be a parameter.</param>
internal sealed class TypeNameClient(IServiceProvider services)
{
    /// <summary>An upper limit for the bytes that a pair needs beside its two texts, in a command and in the log.</summary>
    private const int OverheadBytes = 64;

    private const int MaxBatchBytes = 256 << 10;

    public static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(20), TimeSpan.FromSeconds(5));

    public bool IsRemote => services.GetService<AccessClient>() is not null;

    private IGroupClient Group => services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);

    public async Task AddAsync(IEnumerable<TypeAlias> pairs, CancellationToken stopping)
    {
        var limit = Math.Min(
            MaxBatchBytes, services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.MaxCommandBytes);
        var (batch, bytes) = (new List<TypeAlias>(), 0);
        foreach (var pair in pairs)
        {
            var size = Encoding.UTF8.GetByteCount(pair.Name) + Encoding.UTF8.GetByteCount(pair.Alias) + OverheadBytes;
            if (batch.Count > 0 && bytes + size > limit)
            {
                await Group.ProposeAsync(TypeNameTable.Add(batch), stopping).ConfigureAwait(false);
                (batch, bytes) = ([], 0);
            }

            batch.Add(pair);
            bytes += size;
        }

        if (batch.Count > 0)
            await Group.ProposeAsync(TypeNameTable.Add(batch), stopping).ConfigureAwait(false);
    }

    public Task<List<TypeAlias>> ReadAsync(byte[] prefix, CancellationToken cancellationToken) =>
        ReadAsync(prefix, mayBeStale: false, cancellationToken);

    /// <summary>
    /// Like <see cref="ReadAsync(byte[], CancellationToken)"/>, but a replica in this process answers without its leader.
    /// </summary>
    public Task<List<TypeAlias>> ReadOwnCopyAsync(byte[] prefix, CancellationToken cancellationToken) =>
        ReadAsync(prefix, mayBeStale: true, cancellationToken);

    private async Task<List<TypeAlias>> ReadAsync(byte[] prefix, bool mayBeStale, CancellationToken cancellationToken)
    {
        RecordRange[] ranges = [RecordRange.Prefix(prefix)];
        using var snapshot = mayBeStale
            ? await Group.ReadAgainAsync(TypeNameTable.TableName, ranges, cancellationToken).ConfigureAwait(false)
            : await Group.ReadAsync(TypeNameTable.TableName, ranges, cancellationToken).ConfigureAwait(false);
        return [.. snapshot.Scan(prefix).Select(row => TypeNameTable.ReadKey(row.Key.Span))];
    }
}
