using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>
/// Records the class names and aliases of this silo in the <see cref="TypeNameTable"/>, and finds the alias that a name
/// had in another release of the application. The start of the silo does not wait for it.
/// </summary>
internal sealed partial class AliasHistory(IServiceProvider services) : IAliasHistory, ILifecycleParticipant<ISiloLifecycle>
{
    private readonly TypeNameClient _table = new(services);
    private readonly ILogger _logger = services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RenamedTypes);

    /// <inheritdoc/>
    public IReadOnlyDictionary<string, Type> Types =>
        services.GetRequiredService<IOptions<TypeManifestOptions>>().Value.WellKnownTypeAliases;

    /// <inheritdoc/>
    public IReadOnlyList<(string Name, Type Former)> Reused { get; private set; } = [];

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle)
    {
        // A build that is refused must leave no names behind.
        services.GetService<LifecycleLoops>()?.Subscribe(lifecycle, "recording of class names", ReplicationStages.Accepted, RecordAsync);
    }

    /// <inheritdoc/>
    public async Task<IReadOnlyList<string>> FindAsync(string name, CancellationToken cancellationToken) =>
        [.. (await _table.ReadAsync(TypeNameTable.Prefix(name), cancellationToken).ConfigureAwait(false)).Select(pair => pair.Alias)];

    /// <summary>False for grain interfaces, and for the types of Orleans and of this package, whose names do not change.</summary>
    private static bool IsOfApplication(Type type) => !typeof(IAddressable).IsAssignableFrom(type)
        && type.Assembly != typeof(AliasHistory).Assembly
        && type.Assembly != typeof(IReplicationGroup).Assembly
        && !(type.Assembly.GetName().Name!.StartsWith("Orleans.", StringComparison.Ordinal)
            && type.Assembly.GetCustomAttribute<AssemblyCompanyAttribute>()?.Company == "Microsoft");

    private async Task RecordAsync(CancellationToken stopping)
    {
        var time = SiloTime.Of(services);
        var own = Types.Where(type => IsOfApplication(type.Value)).Select(type => new TypeAlias(type.Value.FullName!, type.Key)).ToList();
        for (var pause = TypeNameClient.Pauses.First; own.Count > 0; pause = TypeNameClient.Pauses.After(pause))
        {
            try
            {
                var recorded = await _table.ReadAsync([], stopping).ConfigureAwait(false);
                FindReused(recorded);
                await _table.AddAsync(own.Except(recorded), stopping).ConfigureAwait(false);
                return;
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

    [LoggerMessage(Level = LogLevel.Debug, Message = "The class names of this silo could not be recorded yet")]
    private partial void LogNotRecorded(Exception exception);
}
