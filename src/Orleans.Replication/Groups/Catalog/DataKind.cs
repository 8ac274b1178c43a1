using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>
/// Describes a kind of data for the catalog, the fences and the moves: where its records are, and whose they are. A kind with
/// entries that operators list, export and import derives from <c>RecordLayout</c>, which adds the rest of the description.
/// </summary>
/// <remarks>
/// A description has no state, and works without a silo. The defaults fit keys of the form <c>provider | grain | name</c>.
/// See docs/internals/kinds.md.
/// </remarks>
/// <param name="kind">The name in the catalog, in lines and in listings.</param>
/// <param name="table">The table with the records.</param>
internal abstract class DataKind(string kind, string table) : IGrainTable
{
    public string Kind => kind;

    public string Table => table;

    /// <summary>The kind of the names in the catalog that decide where these records are.</summary>
    public virtual string CatalogKind => kind;

    public virtual DataScope Scope => DataScope.Provider;

    /// <summary>False if <c>move</c> refuses this kind. Then no fence or gate covers its <see cref="Table"/>.</summary>
    public virtual bool CanMove => true;

    /// <summary>True if the grain follows <see cref="PrefixOf"/> in the keys.</summary>
    public virtual bool SortsByGrain => true;

    /// <summary>False if a grain has at most one entry in a provider, so that the keys have no name.</summary>
    public virtual bool HasNames => true;

    /// <summary>True if an entry has several records. Its commands must have the key of its head.</summary>
    public virtual bool HasParts => false;

    /// <summary>Gives every group the table.</summary>
    public abstract void AddTo(IServiceCollection services);

    /// <summary>Returns the start of all keys of a name in the catalog.</summary>
    public byte[] PrefixOf(string provider) =>
        Scope == DataScope.Provider ? FieldWriter.Key().Text(DataNames.Split(provider).Name).ToKey() : [];

    public RecordOwner? FindOwner(ReadOnlySpan<byte> key)
    {
        try
        {
            return ReadOwner(key);
        }
        catch (Exception error) when (error is UnreadableStateException or ArgumentException)
        {
            return null;
        }
    }

    /// <summary>
    /// Returns why operators must not change the entries of a grain, which this kind keeps in the table of another one. Exports
    /// leave them out. Null for all other grains.
    /// </summary>
    public virtual string? FindReservation(GrainId grain) => null;

    /// <summary>Returns why a provider of this kind forbids the move of other data; null if it does not.</summary>
    /// <param name="own">The provider.</param>
    /// <param name="moved">The name of the data that would move.</param>
    /// <param name="move">The planned move.</param>
    /// <param name="services">The silo that plans it; null without one.</param>
    public virtual string? FindObstacle(CatalogEntry own, string moved, DataMove move, IServiceProvider? services) => null;

    /// <summary>Runs before a provider gets another place without its data. That change must expect the version of this catalog.</summary>
    /// <exception cref="ArgumentException">The provider must keep its place.</exception>
    /// <exception cref="ReplicationException">A group has not answered.</exception>
    public virtual Task PrepareSetAsync(
        CatalogContent catalog, CatalogEntry next, IServiceProvider services, CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Notifies this kind's own holders of data after entries of any kind were replaced. The grains are deactivated.</summary>
    public virtual Task NotifyAsync(IReadOnlySet<GrainId> grains, IServiceProvider services) => Task.CompletedTask;

    /// <summary>Like <see cref="FindOwner"/>, but may throw for a malformed key.</summary>
    protected virtual RecordOwner? ReadOwner(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var provider = Scope == DataScope.Group ? "" : reader.Text();
        return new(reader.Grain(), provider, HasNames ? reader.Text() : "", key.Length - reader.Left);
    }
}

/// <summary>What separates the records of two names of one kind.</summary>
internal enum DataScope
{
    /// <summary>The name is <c>KIND/PROVIDER</c>, and keys start with the provider. Many names can share a place.</summary>
    Provider,

    /// <summary>Each group has the name <c>KIND/GROUP</c>. Keys do not contain it, so a place has only one owner.</summary>
    Group,

    /// <summary>The name is <c>KIND</c>, and keys start with the service id.</summary>
    Service,
}

/// <summary>All kinds of data. Formats do not depend on settings, so all silos and tools of a process share the list.</summary>
internal static class DataKinds
{
    private static DataKind[] _all = Hosting.BuiltInKinds.Create();

    /// <summary>The kinds, in the order of an export.</summary>
    public static IReadOnlyList<DataKind> All => _all;

    /// <summary>Adds a kind of another assembly. Call this before the first silo is built.</summary>
    public static void Add(DataKind kind) => _all = Of(kind.Kind) is null
        ? [.. _all, kind]
        : throw new ArgumentException($"The kind '{kind.Kind}' exists already.", nameof(kind));

    /// <summary>Returns the kind of a name such as <c>storage/Default</c>; null if the name stands for no data.</summary>
    public static DataKind? Of(string name)
    {
        var wanted = name.AsSpan(0, name.IndexOf('/', StringComparison.Ordinal) is >= 0 and var end ? end : name.Length);
        foreach (var kind in _all)
        {
            if (wanted.SequenceEqual(kind.Kind))
                return kind;
        }

        return null;
    }

    /// <summary>Returns the first kind in a table; null for cluster data, and for a user's table.</summary>
    public static DataKind? OfTable(string table) => Array.Find(_all, kind => kind.Table == table);

    /// <summary>Returns null for a table that does not declare the grains of its records.</summary>
    public static IGrainTable? OwnersOf(IReplicatedTable table) => table as IGrainTable ?? OfTable(table.Name);

    /// <summary>Returns the group in a name with <see cref="DataScope.Group"/>; null for all other names.</summary>
    public static string? GroupIn(string name) => Of(name)?.Scope == DataScope.Group ? DataNames.Split(name).Name : null;

    /// <summary>Returns the names that a group or a shard set has without an entry in the catalog.</summary>
    public static IEnumerable<string> NamesOf(string group) =>
        _all.Where(kind => kind.Scope == DataScope.Group).Select(kind => DataNames.Of(kind.CatalogKind, group)).Distinct();

    /// <inheritdoc cref="DataKind.FindReservation"/>
    public static string? FindReservation(GrainId grain)
    {
        foreach (var kind in _all)
        {
            if (kind.FindReservation(grain) is { } reason)
                return reason;
        }

        return null;
    }
}
