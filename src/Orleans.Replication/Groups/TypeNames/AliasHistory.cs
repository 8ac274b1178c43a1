using System.Reflection;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Groups.TypeNames;

/// <summary>
/// Records the class names and aliases of this silo in the <see cref="TypeNameTable"/>, and finds the alias that a name
/// had in another release of the application. The start of the silo does not wait for it.
/// </summary>
internal sealed partial class AliasHistory(IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>An upper limit for the bytes that a pair needs beside its two texts, in a command and in the log.</summary>
    private const int OverheadBytes = 64;

    private const int MaxBatchBytes = 256 << 10;

    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(20), TimeSpan.FromSeconds(5));

    private readonly ILogger _logger = services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RenamedTypes);

    /// <summary>The classes of this silo, by alias.</summary>
    public IReadOnlyDictionary<string, Type> Types =>
        services.GetRequiredService<IOptions<TypeManifestOptions>>().Value.WellKnownTypeAliases;

    /// <summary>
    /// The names that one class of this silo has today, and another one had before, each with that other class. A record
    /// with such a name may mean either of them. Empty until the table was read.
    /// </summary>
    public IReadOnlyList<(string Name, Type Former)> Reused { get; private set; } = [];

    private IGroupClient Group => services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle) => services.GetService<LifecycleLoops>()?.Subscribe(
        lifecycle, "recording of class names", ServiceLifecycleStage.RuntimeStorageServices, RecordAsync);

    /// <summary>Returns the aliases that a class name has had; none before the cluster has the table.</summary>
    /// <exception cref="ReplicationUnavailableException">The group did not answer.</exception>
    public async Task<IReadOnlyList<string>> FindAsync(string name, CancellationToken cancellationToken) =>
        [.. (await ReadAsync(TypeNameTable.Prefix(name), cancellationToken).ConfigureAwait(false) ?? []).Select(pair => pair.Alias)];

    /// <summary>False for grain interfaces, and for the types of Orleans and of this package, whose names do not change.</summary>
    private static bool IsOfApplication(Type type) => !typeof(IAddressable).IsAssignableFrom(type)
        && type.Assembly != typeof(AliasHistory).Assembly
        && type.Assembly != typeof(IReplicationGroup).Assembly
        && !(type.Assembly.GetName().Name!.StartsWith("Orleans.", StringComparison.Ordinal)
            && type.Assembly.GetCustomAttribute<AssemblyCompanyAttribute>()?.Company == "Microsoft");

    private async Task RecordAsync(CancellationToken stopping)
    {
        var time = services.GetRequiredService<TimeProvider>();
        var own = Types.Where(type => IsOfApplication(type.Value)).Select(type => new TypeAlias(type.Value.FullName!, type.Key)).ToList();
        for (var pause = Pauses.First; own.Count > 0; pause = Pauses.After(pause))
        {
            try
            {
                if (await ReadAsync([], stopping).ConfigureAwait(false) is { } recorded)
                {
                    FindReused(recorded);
                    await AddAsync(own.Except(recorded), stopping).ConfigureAwait(false);
                    return;
                }
            }
            catch (Exception error) when (error is ReplicationException or ArgumentException)
            {
                LogNotRecorded(error);
            }

            await Task.Delay(pause, time, stopping).ConfigureAwait(false);
        }
    }

    private void FindReused(List<TypeAlias> recorded)
    {
        var types = Types;
        var names = types.Values.Select(type => type.FullName).ToHashSet();
        var declared = services.GetServices<FormerTypeName>().Where(former => former.Name == former.Type.FullName);
        names.ExceptWith(declared.Select(former => former.Name));
        Reused =
        [
            .. recorded.Where(pair => names.Contains(pair.Name) && types.TryGetValue(pair.Alias, out var type) && type.FullName != pair.Name)
                .Select(pair => (pair.Name, types[pair.Alias])),
        ];
    }

    private async Task AddAsync(IEnumerable<TypeAlias> pairs, CancellationToken stopping)
    {
        var limit = Math.Min(MaxBatchBytes, services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.MaxCommandBytes);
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

    /// <returns>Null before the cluster has the table.</returns>
    private async Task<List<TypeAlias>?> ReadAsync(byte[] prefix, CancellationToken cancellationToken)
    {
        if (!await HasTableAsync(cancellationToken).ConfigureAwait(false))
            return null;
        using var snapshot = await Group.ReadAsync(TypeNameTable.TableName, [RecordRange.Prefix(prefix)], cancellationToken)
            .ConfigureAwait(false);
        return [.. snapshot.Scan(prefix).Select(row => TypeNameTable.ReadKey(row.Key.Span))];
    }

    private async Task<bool> HasTableAsync(CancellationToken cancellationToken)
    {
        if (services.GetService<AccessClient>() is not { } access)
            return services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).ClusterVersion >= TypeNameTable.Since;

        // Each answer of a silo reports the version.
        if (!access.HasVersion3)
            (await Group.ReadAsync(AccessClient.ProbedTable, [], cancellationToken).ConfigureAwait(false)).Dispose();
        return access.HasVersion3;
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "The class names of this silo could not be recorded yet")]
    private partial void LogNotRecorded(Exception exception);
}
