using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.Kept;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>Reads from the noted contracts which unknown members a save keeps. Thread-safe.</summary>
/// <param name="services">The groups exist only after replication has started, and their tables use this class.</param>
internal sealed partial class NotedRules(IServiceProvider services, IOptions<RaftReplicationOptions> options, ILoggerFactory loggers)
    : IKeptRules
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog).WithPrintableText();

    /// <summary>The last contract that was read for each state. It grows only with the states that have a contract.</summary>
    private readonly ConcurrentDictionary<StateAddress, (long Version, MemberHistory History)> _known = [];

    public KeptRules Find(KeptState state)
    {
        try
        {
            using var table = services.GetService<ILocalReplicas>()?.Find(ReplicationGroups.Default)?.OpenSnapshot(ContractTable.TableName);
            if (table is not null)
                return RulesOf(state, table.TryGet(ContractTable.KeyOf(AddressOf(state)), out var record) ? record : null);
        }
        catch (GroupUnavailableException)
        {
            // The replica is being replaced.
        }

        return RulesOf(state, _known.GetValueOrDefault(AddressOf(state)).History ?? MemberHistory.Unknown);
    }

    public async ValueTask<KeptRules> FindAsync(KeptState state, CancellationToken cancellationToken)
    {
        var group = services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default);
        var key = ContractTable.KeyOf(AddressOf(state));
        return RulesOf(state, await group.FindAsync(ContractTable.TableName, key, cancellationToken).ConfigureAwait(false));
    }

    private static StateAddress AddressOf(KeptState state) => new(state.GrainType, state.Name, state.Provider);

    private KeptRules RulesOf(KeptState state, MemberHistory history) => new(state, history, options.Value.CatalogChanges.Contains(state.Permit));

    private KeptRules RulesOf(KeptState state, StateRecord? noted)
    {
        if (noted is not { } record)
            return RulesOf(state, MemberHistory.Unknown);
        var address = AddressOf(state);
        if (!_known.TryGetValue(address, out var known))
            LogOtherMembers(address);
        if (known.Version != record.Version)
            _known[address] = known = (record.Version, ContractHistory.Of(NotedContract.Decode(record.Value).Unpack(), address));
        return RulesOf(state, known.History);
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "Records of {State} have members that this build lacks. A save keeps them, unless they were [Obsolete] or have [FilledFrom].")]
    private partial void LogOtherMembers(StateAddress state);
}
