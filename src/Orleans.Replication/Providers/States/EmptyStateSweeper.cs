using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States;

/// <summary>
/// Deletes each <see cref="IDeletedWhenEmpty"/> that was stored before cluster version 5, or imported. A silo searches a
/// group once after its start, when it first leads it. It reads one record of each grain type, and all only of the
/// recipes.
/// </summary>
internal sealed partial class EmptyStateSweeper(
    IReplicationHost host, IServiceProvider services, LifecycleLoops loops, [SiloClock] TimeProvider time,
    ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>
    /// The records that are read at once. Their deletions run together, and other writes pass between the pages.
    /// </summary>
    private const int PageRecords = 128;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(30);

    /// <summary>The recipes declare no other group.</summary>
    private static readonly string Place = DataNames.Of(DataNames.States, ReplicationGroups.Default);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Operations);
    private readonly HashSet<string> _swept = [];

    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, "sweep of empty states", ServiceLifecycleStage.Active, RunAsync);

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            foreach (var group in host.Groups.Where(group => !_swept.Contains(group.Name)).ToList())
            {
                try
                {
                    if (group.Role != RaftRole.Leader || group.ClusterVersion < EmptyStates.SinceVersion)
                        continue;
                    await SweepAsync(group, cancellationToken).ConfigureAwait(false);
                    _swept.Add(group.Name);
                }
                catch (Exception error) when (
                    error is RaftException or ReplicationException or IOException or ObjectDisposedException)
                {
                    LogDelayed(error, group.Name);
                }
            }
        }
    }

    private async Task SweepAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        for (byte[] from = []; KeysFrom(group, from).FirstOrDefault() is { } first;)
        {
            var (grain, name) = StateKey.Decode(first);
            from = StateKeys.EndOfPrefix(FieldWriter.Key().Bytes(grain.Type.AsSpan()).ToArray())!;
            if (services.GetRequiredService<IDeclaredStates>().FindDeclaration(grain.Type, Place, name)
                is { GenericTypeArguments: [var state] } && state.IsAssignableTo(typeof(IDeletedWhenEmpty)))
            {
                var sweep = (ISweep)ActivatorUtilities.CreateInstance(services, typeof(Sweep<>).MakeGenericType(state), group);
                await sweep.RunAsync(first, from, cancellationToken).ConfigureAwait(false);
            }
        }

        static IEnumerable<byte[]> KeysFrom(RaftGroup group, byte[] from) =>
            group.GetReader(IStatesTable.TableName).ScanRange(from, null).Select(row => row.Key.ToArray());
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "The empty states of group {Group} will be deleted later")]
    private partial void LogDelayed(Exception exception, string group);

    private interface ISweep
    {
        Task RunAsync(byte[] first, byte[] end, CancellationToken cancellationToken);
    }

    /// <summary>
    /// Searches the states of one grain type. The leader checks each again, so one that is in use by then stays.
    /// </summary>
    private sealed class Sweep<TState>(RaftGroup group, StateSerializer<TState> states, IServiceProvider services) : ISweep
        where TState : IDeletedWhenEmpty
    {
        private readonly LocalGroupClient _client = new(group);

        public async Task RunAsync(byte[] first, byte[] end, CancellationToken cancellationToken)
        {
            while (ReadPage(first, end) is [.., var last] page)
            {
                await Task.WhenAll(page.Where(row => row.IsEmpty).Select(row => DeleteAsync(row.Key, cancellationToken)))
                    .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
                cancellationToken.ThrowIfCancellationRequested();
                first = [.. last.Key, 0];
            }
        }

        private List<(byte[] Key, bool IsEmpty)> ReadPage(byte[] first, byte[] end) =>
        [
            .. group.GetReader(IStatesTable.TableName).ScanRange(first, end).Take(PageRecords)
                .Select(row => (row.Key.ToArray(), IsEmpty(row.Key.Span, row.Value))),
        ];

        private bool IsEmpty(ReadOnlySpan<byte> key, in StateRecord record)
        {
            try
            {
                return states.Deserialize(record.Pieces, key) is { IsEmpty: true } state
                    && !(state.MarksDictionary && EmptyStates.HasDictionary(group.GetReader(ICollectionsTable.TableName), key));
            }
            catch (UnreadableStateException)
            {
                return false;
            }
        }

        private async Task DeleteAsync(byte[] key, CancellationToken cancellationToken)
        {
            var (grain, name) = StateKey.Decode(key);
            await new ReplicatedState<TState>(_client, new(grain, name), holder: null, services)
                .ApplyAsync(new DeleteIfEmpty<TState>(), cancellationToken).ConfigureAwait(false);
        }
    }
}

/// <summary>Changes nothing itself. The leader then applies <see cref="EmptyStates"/>, as after each operation.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.DeleteIfEmpty`1")]
[FreesSpace]
internal sealed record DeleteIfEmpty<TState> : IReplicatedOperation<TState, bool>
{
    public OperationResult<TState, bool> Apply(TState state, in OperationContext context) => (state, true);
}
