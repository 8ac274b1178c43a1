using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups;

/// <summary>
/// Creates the tables of a group: those that providers have registered for all groups, and those added with
/// <c>AddReplicatedTable</c>.
/// </summary>
internal sealed class GroupTables(IServiceProvider services, KnownSets sets)
{
    private readonly ConcurrentDictionary<string, JournalFeed> _feeds = new(StringComparer.Ordinal);

    /// <summary>Gives every group its own instance of a table.</summary>
    /// <param name="create">Creates the table. It receives the silo's services and the name of the group.</param>
    public static void Register(IServiceCollection services, Func<IServiceProvider, string, IReplicatedTable> create) =>
        RegisterAll(services, (provider, group) => [create(provider, group)]);

    /// <summary>Like <see cref="Register"/>, for tables that know each other.</summary>
    public static void RegisterAll(IServiceCollection services, Func<IServiceProvider, string, IReplicatedTable[]> create) =>
        services.AddSingleton(new Registration(create));

    /// <summary>
    /// The notifications about the journals of a group. The replica of a shard may be deleted and opened again. Its
    /// subscribers stay.
    /// </summary>
    public JournalFeed FeedOf(string group) => _feeds.GetOrAdd(group, static _ => new());

    /// <summary>Creates the tables of a group.</summary>
    /// <exception cref="ReplicationConfigurationException">Two tables have the same name.</exception>
    public IReadOnlyList<IReplicatedTable> Create(string group)
    {
        IReplicatedTable[] tables =
        [
            .. services.GetServices<Registration>().SelectMany(table => table.Create(services, group)),
            .. services.GetKeyedServices<IReplicatedTable>(group),
            .. sets.SetOf(group) is { } set ? services.GetKeyedServices<IReplicatedTable>(set) : [],
        ];
        if (tables.GroupBy(table => table.Name, StringComparer.Ordinal).FirstOrDefault(same => same.Count() > 1) is not { } taken)
            return tables;
        throw new ReplicationConfigurationException(
            $"Group '{group}' has {taken.Count()} tables named '{taken.Key}'. Give each table a different name.");
    }

    private sealed record Registration(Func<IServiceProvider, string, IReplicatedTable[]> Create);
}
