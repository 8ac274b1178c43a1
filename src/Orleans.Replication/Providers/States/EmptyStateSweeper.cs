using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Jobs;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Providers.States;

/// <summary>
/// Deletes each <see cref="IDeletedWhenEmpty"/> that was stored before cluster version 5, or imported. A silo searches a
/// group once after its start, when it first leads it. It reads one record of each grain type, and all only of the
/// recipes.
/// </summary>
internal sealed class EmptyStateSweeper(IServiceProvider services) : IJobSource
{
    /// <summary>
    /// The records that are read at once. Their deletions run together, and other writes pass between the pages.
    /// </summary>
    private const int PageRecords = 128;

    /// <summary>The recipes declare no other group.</summary>
    private static readonly string Place = DataNames.Of(DataNames.States, ReplicationGroups.Default);

    private readonly ConcurrentDictionary<string, bool> _swept = [];

    public string Name => "sweep of empty states";

    public TimeSpan Interval => TimeSpan.FromSeconds(30);

    public IEnumerable<LeaderJob> FindDue(LedGroup led) =>
        _swept.ContainsKey(led.Group.Name) ? [] : [new("The sweep of empty recipes", SweepAsync)];

    private async Task SweepAsync(JobRun run)
    {
        await run.Group.ReadBarrierAsync(run.Ended).ConfigureAwait(false);
        for (byte[] from = []; KeysFrom(run.Group, from).FirstOrDefault() is { } first;)
        {
            var (grain, name) = StateKey.Decode(first);
            from = StateKeys.EndOfPrefix(FieldWriter.Key().Bytes(grain.Type.AsSpan()).ToArray())!;
            if (services.GetRequiredService<IDeclaredStates>().FindDeclaration(grain.Type, Place, name)
                is { GenericTypeArguments: [var state] } && state.IsAssignableTo(typeof(IDeletedWhenEmpty)))
            {
                var sweep = (ISweep)ActivatorUtilities.CreateInstance(services, typeof(Sweep<>).MakeGenericType(state), run);
                await sweep.RunAsync(first, from).ConfigureAwait(false);
            }
        }

        _swept[run.Group.Name] = true;

        static IEnumerable<byte[]> KeysFrom(RaftGroup group, byte[] from) =>
            group.GetReader(IStatesTable.TableName).ScanRange(from, null).Select(row => row.Key.ToArray());
    }

    private interface ISweep
    {
        Task RunAsync(byte[] first, byte[] end);
    }

    /// <summary>
    /// Searches the states of one grain type. The leader checks each again, so one that is in use by then stays.
    /// </summary>
    private sealed class Sweep<TState>(JobRun run, StateSerializer<TState> states, IServiceProvider services) : ISweep
        where TState : IDeletedWhenEmpty
    {
        public async Task RunAsync(byte[] first, byte[] end)
        {
            var pages = run.PagesAsync(IStatesTable.TableName, first, end, PageRecords, (key, record) => IsEmpty(key, record));
            await foreach (var page in pages.ConfigureAwait(false))
                await Task.WhenAll(page.Where(row => row.Value).Select(row => DeleteAsync(row.Key))).ConfigureAwait(false);
        }

        private bool IsEmpty(ReadOnlySpan<byte> key, in StateRecord record)
        {
            try
            {
                return states.Deserialize(record.Pieces, key) is { IsEmpty: true } state
                    && !(state.MarksDictionary
                    && EmptyStates.HasDictionary(run.Group.GetReader(ICollectionsTable.TableName), key));
            }
            catch (UnreadableStateException)
            {
                return false;
            }
        }

        private async Task DeleteAsync(byte[] key)
        {
            var (grain, name) = StateKey.Decode(key);
            await new ReplicatedState<TState>(run.Client, new(grain, name), holder: null, services)
                .ApplyAsync(new DeleteIfEmpty<TState>(), run.Ended).ConfigureAwait(false);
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
