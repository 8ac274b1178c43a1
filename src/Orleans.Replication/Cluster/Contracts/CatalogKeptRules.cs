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
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>Reads from the noted contracts which unknown members a save keeps. Thread-safe.</summary>
/// <remarks>
/// A write must not wait for the group <c>default</c>. So a contract is used for a short time after it was read, and a build that
/// changes a contract waits for <see cref="MaxDelay"/> before it stores anything.
/// </remarks>
/// <param name="services">The groups exist only after replication has started, and their tables use this class.</param>
internal sealed partial class CatalogKeptRules(
    IServiceProvider services, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers) : IKeptRules
{
    /// <summary>How long a contract is used after it was read. The replica that it was read from may lag by this time too.</summary>
    private static readonly TimeSpan MaxAge = TimeSpan.FromMilliseconds(500);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog).WithPrintableText();

    /// <summary>It grows with the names of states, and is emptied at a limit, because an application can make names at run time.</summary>
    private readonly ConcurrentDictionary<StateAddress, Entry> _entries = [];
    private readonly ConcurrentDictionary<Type, List<TypeContract>> _ownClasses = [];

    /// <summary>After this time, each process knows of a noted contract, or knows that it may have missed one.</summary>
    public static TimeSpan MaxDelay => 2 * MaxAge;

    public KeptRules Find(KeptState state)
    {
        var entry = EntryOf(state);
        try
        {
            using var table = services.GetService<ILocalReplicas>()?.Find(ReplicationGroups.Default)?.OpenSnapshot(ContractTable.TableName);
            if (table?.TryGet(entry.Key, out var record) == true)
                Learn(entry, record);
        }
        catch (GroupUnavailableException)
        {
            // The replica is being replaced.
        }

        return RulesOf(state, entry);
    }

    public async ValueTask<KeptRules> FindAsync(KeptState state, CancellationToken cancellationToken)
    {
        var entry = EntryOf(state);
        await Refresh(entry).WaitAsync(cancellationToken).ConfigureAwait(false);
        return RulesOf(state, entry);
    }

    public bool MayHaveOtherMembers(KeptState state, Type stored)
    {
        var own = _ownClasses.GetOrAdd(stored, static (stored, self) => self.Describe(stored), this);
        if (own.Count == 0)
            return false;
        var entry = EntryOf(state);
        lock (entry)
        {
            Refresh(entry).Ignore();
            return !IsYounger(entry.ConfirmedAt, MaxAge) || entry.Contract?.HasMoreThan(own) == true;
        }
    }

    private bool IsYounger(long? timestamp, TimeSpan age) => timestamp is { } then && time.GetElapsedTime(then) < age;

    private List<TypeContract> Describe(Type stored)
    {
        var set = new ContractSet();
        var classes = new KnownClasses(services.GetRequiredService<IOptions<TypeManifestOptions>>().Value, services.GetServices<FormerTypeName>());
        ContractReader.ForBinary(set, classes).Read(stored);
        return [.. set.Types.Where(type => type.Kind is TypeKind.Class or TypeKind.Struct)];
    }

    private Entry EntryOf(KeptState state)
    {
        const int MaxEntries = 16 << 10;
        var address = new StateAddress(state.GrainType, state.Name, state.Provider);
        if (_entries.TryGetValue(address, out var known))
            return known;
        if (_entries.Count >= MaxEntries)
            _entries.Clear();
        return _entries.GetOrAdd(address, new Entry(address));
    }

    private KeptRules RulesOf(KeptState state, Entry entry)
    {
        if (entry.Contract is not null && !Interlocked.Exchange(ref entry.HasLogged, true))
            LogOtherMembers(entry.Address);
        return new(state, entry.Contract?.History ?? MemberHistory.Unknown, options.Value.CatalogChanges.Contains(state.Permit));
    }

    /// <summary>Returns a read that has begun less than half of <see cref="MaxAge"/> ago. So steady use never finds an old contract.</summary>
    private Task Refresh(Entry entry)
    {
        lock (entry)
        {
            if (IsYounger(entry.AskedAt, MaxAge / 2))
                return entry.Reading;
            entry.AskedAt = time.GetTimestamp();
            return entry.Reading = ReadAsync(entry, entry.AskedAt.Value);
        }
    }

    private async Task ReadAsync(Entry entry, long askedAt)
    {
        var group = services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default);
        if (group.LocalReplica is not { } replica || !replica.IsRecent(MaxAge)
            || !replica.TryFindApplied(ContractTable.TableName, entry.Key, version: 0, out var noted))
            noted = await group.FindAsync(ContractTable.TableName, entry.Key, CancellationToken.None).ConfigureAwait(false);
        lock (entry)
        {
            if (noted is { } record)
                Learn(entry, record);
            entry.ConfirmedAt = Math.Max(entry.ConfirmedAt ?? askedAt, askedAt);
        }
    }

    private static void Learn(Entry entry, StateRecord record)
    {
        lock (entry)
        {
            if (record.Version > (entry.Contract?.Version ?? 0))
                entry.Contract = new(record.Version, CatalogContract.Decode(record.Value).Unpack(), entry.Address);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "Records of {State} have members that this build lacks. A save keeps them, unless they were [Obsolete] or have [FilledFrom].")]
    private partial void LogOtherMembers(StateAddress state);

    /// <summary>What this process knows of the contract of one state. Changes hold the lock of the entry.</summary>
    private sealed class Entry(StateAddress address)
    {
        public bool HasLogged;

        public StateAddress Address => address;

        public byte[] Key { get; } = ContractTable.KeyOf(address);

        /// <summary>Null if the state has none, or if that is not known yet.</summary>
        public Contract? Contract { get; set; }

        /// <summary>When the last successful read has begun.</summary>
        public long? ConfirmedAt { get; set; }

        public long? AskedAt { get; set; }

        public Task Reading { get; set; } = Task.CompletedTask;
    }

    /// <param name="noted">Null if it cannot be read.</param>
    private sealed class Contract(long version, ContractSet? noted, StateAddress address)
    {
        private readonly ConcurrentDictionary<List<TypeContract>, bool> _hasMore = [];

        public long Version => version;

        public MemberHistory History { get; } = ContractHistory.Of(noted, address);

        public bool HasMoreThan(List<TypeContract> own) =>
            noted is null || _hasMore.GetOrAdd(own, static (own, noted) => ContractHistory.HasMoreThan(noted, own), noted);
    }
}
