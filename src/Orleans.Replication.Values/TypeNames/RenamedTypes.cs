using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Reflection.Metadata;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Newtonsoft.Json;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Runtime;
using Orleans.Serialization.Session;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>
/// Reads records whose classes were renamed. Orleans' JSON serializer stores class names and ignores aliases. So the
/// former names in a copy of the record are replaced, and the provider's serializer reads the copy. What is written does
/// not change.
/// </summary>
/// <remarks>
/// A former name leads to its class through a <see cref="FormerTypeName"/>, an alias with the same text, the
/// <see cref="IAliasHistory"/>, or the <see cref="DeclaredTypes"/>, in this order. If the record still cannot be read,
/// <see cref="RebindAsync"/> makes one more attempt.
/// </remarks>
internal sealed partial class RenamedTypes(IServiceProvider services)
{
    /// <summary>How long it is remembered that a name has no class. A journal can have the name in each event.</summary>
    private static readonly TimeSpan MissLifetime = TimeSpan.FromSeconds(5);

    private readonly ILogger _logger = services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RenamedTypes);
    private readonly ConcurrentDictionary<string, Type?> _existing = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, Type> _renamed = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, (bool IsRecorded, long At)> _misses = new(StringComparer.Ordinal);

    /// <summary>The former names that were found so far. A record with one of them is repaired without a failed attempt.</summary>
    private ImmutableDictionary<string, byte[]> _seen = ImmutableDictionary<string, byte[]>.Empty;

    /// <summary>Deserializes a record.</summary>
    public delegate ValueTask<T?> Reader<T>(ReadOnlyMemory<byte> record, CancellationToken cancellationToken);

    /// <summary>Providers add the types of the members to what they write. <see cref="ReadAsync"/> checks them.</summary>
    public RecordedTypes Members => field ??=
        new(services.GetRequiredService<SerializerSessionPool>(), IsOffline ? null : services.GetService<KnownShapeNames>());

    /// <summary>True on a silo that is not started. It cannot look up the names that a cluster has recorded.</summary>
    public bool IsOffline { get; init; }

    private IAliasHistory History => field ??= services.GetRequiredService<IAliasHistory>();

    private MovedTypes Moved => field ??= new(services.GetRequiredService<TypeConverter>());

    private TimeProvider Time => SiloTime.Of(services);

    /// <summary>Deserializes a record. Other exceptions than those below come from the serializer.</summary>
    /// <param name="isBinary">True for Orleans' binary serializer.</param>
    /// <param name="record">The record.</param>
    /// <param name="read">Calls the serializer.</param>
    /// <param name="state">The grain and the name under which the members are noted; default for none.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ReplicationUnavailableException">A name must be looked up, and the group <c>default</c> did not answer.</exception>
    /// <exception cref="InvalidDataException">
    /// No class was found for a name, or two; or a member has another type or place.
    /// </exception>
    public async ValueTask<T?> ReadAsync<T>(
        bool isBinary, ReadOnlyMemory<byte> record, Reader<T> read, (GrainId Grain, string Name) state,
        CancellationToken cancellationToken)
    {
        if (isBinary)
            return await ReadBinaryAsync(record, read, state, cancellationToken).ConfigureAwait(false);

        if (History.Reused.Count > 0)
            record = ReplaceReused(record, typeof(T));
        if (!HasSeenName(record.Span))
        {
            try
            {
                return await read(record, cancellationToken).ConfigureAwait(false);
            }
            catch (JsonSerializationException) when (record.Span.IndexOf("\"$type\""u8) >= 0 && System.Text.Unicode.Utf8.IsValid(record.Span))
            {
                // Without a former name, the next attempt throws the same.
            }
        }

        var (repaired, missing) = await RepairAsync(Encoding.UTF8.GetString(record.Span), typeof(T), cancellationToken).ConfigureAwait(false);
        try
        {
            return await read(Encoding.UTF8.GetBytes(repaired), cancellationToken).ConfigureAwait(false);
        }
        catch (JsonSerializationException error)
        {
            var rebound = await RebindAsync(repaired, typeof(T), cancellationToken).ConfigureAwait(false);
            if (rebound == repaired && missing.Count == 0)
                throw;
            if (rebound == repaired)
                throw Lacks(missing, error);
            repaired = rebound;
        }

        try
        {
            return await read(Encoding.UTF8.GetBytes(repaired), cancellationToken).ConfigureAwait(false);
        }
        catch (JsonSerializationException error) when (missing.FindAll(name => Moved.Find(name) is null) is [_, ..] unknown)
        {
            throw Lacks(unknown, error);
        }
    }

    /// <summary>True if JSON names a class that this silo does not have under that name.</summary>
    public bool HasFormerName(ReadOnlySpan<byte> json) =>
        StoredNames.ClassesIn(Encoding.UTF8.GetString(json)).Any(name => FindExisting(name) is null);

    /// <summary>Finds the classes that had other names in the source of an import; null if there are none.</summary>
    public ImportedNames? ForImport(IEnumerable<TypeAlias> source)
    {
        var types = History.Types;
        var renamed = source.Where(pair => types.ContainsKey(pair.Alias)).GroupBy(pair => pair.Name, pair => types[pair.Alias])
            .Where(name => name.Distinct().Count() == 1 && name.First().FullName != name.Key)
            .ToDictionary(name => name.Key, name => name.First());
        foreach (var former in services.GetServices<FormerTypeName>())
            renamed.Remove(former.Name);
        return renamed.Count > 0 ? new(renamed, FindExisting) : null;
    }

    private static InvalidDataException Lacks(List<string> missing, JsonSerializationException error) => new(
        $"This silo has no class {string.Join(", ", missing.Select(name => $"'{name}'"))}. If it was renamed, call "
        + $"AddRaftFormerTypeName(\"{missing[0]}\", typeof(NEW CLASS)) on all silos. If it is new, finish the rollout. {error.Message}",
        error);

    private async ValueTask<T?> ReadBinaryAsync<T>(
        ReadOnlyMemory<byte> record, Reader<T> read, (GrainId Grain, string Name) state,
        CancellationToken cancellationToken)
    {
        var key = RecordedTypes.KeyOf(state);
        T? value;
        try
        {
            value = await read(record, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            if (Members.Explain(typeof(T), new(record), key, error) is { } reason)
                throw new InvalidDataException(reason, error);
            throw;
        }

        Members.Check(typeof(T), new(record), key);
        return value;
    }

    /// <summary>A reused name means the former class where only that class fits. In any other place, it is refused.</summary>
    private ReadOnlyMemory<byte> ReplaceReused(ReadOnlyMemory<byte> record, Type expected)
    {
        var json = Encoding.UTF8.GetString(record.Span);
        if (FindReused(json).Name is null)
            return record;
        json = RecordPlaces.ReplaceUnfit(json, expected, Find, FindFormer);
        if (FindReused(json) is ({ } name, var former))
        {
            throw new InvalidDataException(
                $"The record names the class '{name}', but {former} had this name before, so it may mean either. Give the new class "
                + $"another name. If no record of the former class remains, call AddRaftFormerTypeName(\"{name}\", typeof({name})).");
        }

        return Encoding.UTF8.GetBytes(json);

        Type? FindFormer(TypeName stored) =>
            History.Reused.Where(reused => reused.Name == stored.FullName).Distinct().ToList() is [var only] ? only.Former : null;
    }

    private (string? Name, Type Former) FindReused(string json)
    {
        var stored = StoredNames.ClassesIn(json).Select(name => name.FullName).ToHashSet();
        return History.Reused.FirstOrDefault(reused => stored.Contains(reused.Name));
    }

    private bool HasSeenName(ReadOnlySpan<byte> record)
    {
        foreach (var (_, name) in _seen)
        {
            if (record.IndexOf(name) >= 0 && System.Text.Unicode.Utf8.IsValid(record))
                return true;
        }

        return false;
    }

    /// <returns>The record with the current names, and the names without a class. These may be in properties that are not read.</returns>
    private async ValueTask<(string Json, List<string> Missing)> RepairAsync(string json, Type expected, CancellationToken cancellationToken)
    {
        var former = StoredNames.ClassesIn(json).Where(name => FindExisting(name) is null).Select(name => name.FullName).Distinct().ToList();
        var unrecorded = new HashSet<string>();
        foreach (var name in former)
        {
            if (!_renamed.ContainsKey(name) && !await LookUpAsync(name, cancellationToken).ConfigureAwait(false))
                unrecorded.Add(name);
        }

        var declared = unrecorded.Count > 0 ? DeclaredTypes.Find(json, expected, unrecorded, Find) : [];
        var missing = new List<string>();
        foreach (var name in former)
        {
            if ((_renamed.GetValueOrDefault(name) ?? declared.GetValueOrDefault(name)) is not { } type)
                missing.Add(name);
            else if (!_seen.ContainsKey(name) && ImmutableInterlocked.TryAdd(ref _seen, name, Encoding.UTF8.GetBytes($"{name},")))
                LogRenamed(name, type);
        }

        return (StoredNames.Replace(json, name => Find(name) ?? declared.GetValueOrDefault(name.FullName)), missing);
    }

    /// <summary>
    /// Replaces the names of <see cref="MovedTypes"/>, and the former names that another class still has. Only call it for a
    /// record that could not be read, so that it changes no other read.
    /// </summary>
    private async ValueTask<string> RebindAsync(string json, Type expected, CancellationToken cancellationToken)
    {
        // The first visit only collects names. It also loads the assemblies of the declared types.
        HashSet<string> unfit = [];
        RecordPlaces.ReplaceUnfit(json, expected, FindAnywhere, Collect);
        foreach (var name in unfit.Where(name => !_renamed.ContainsKey(name)))
            await LookUpAsync(name, cancellationToken).ConfigureAwait(false);
        if (StoredNames.ClassesIn(json).Any(name => Find(name) is null))
            json = StoredNames.Replace(json, FindAnywhere);
        return RecordPlaces.ReplaceUnfit(json, expected, Find, name => _renamed.GetValueOrDefault(name.FullName));

        Type? FindAnywhere(TypeName name) => Find(name) ?? Moved.Find(name.FullName);

        Type? Collect(TypeName name)
        {
            if (FindAnywhere(name) is { } type && type.IsOfApplication)
                unfit.Add(name.FullName);
            return null;
        }
    }

    /// <summary>Adds the class of a former name to <see cref="_renamed"/>, if there is exactly one.</summary>
    /// <returns>False if nothing is known about the name.</returns>
    private async ValueTask<bool> LookUpAsync(string name, CancellationToken cancellationToken)
    {
        if (_misses.TryGetValue(name, out var miss) && Time.GetElapsedTime(miss.At) < MissLifetime)
            return miss.IsRecorded;
        var types = History.Types;
        var type = services.GetServices<FormerTypeName>().LastOrDefault(former => former.Name == name)?.Type
            ?? types.GetValueOrDefault(name)
            ?? types.Values.FirstOrDefault(moved => moved.FullName == name);
        var aliases = type is null && !IsOffline ? await History.FindAsync(name, cancellationToken).ConfigureAwait(false) : [];
        if (aliases.Where(types.ContainsKey).Select(alias => types[alias]).Distinct().ToList() is [var only])
            type = only;
        if (type is null)
            _misses[name] = (aliases.Count > 0, Time.GetTimestamp());
        else
            _renamed[name] = type;
        return type is not null || aliases.Count > 0;
    }

    private Type? Find(TypeName name) => FindExisting(name) ?? _renamed.GetValueOrDefault(name.FullName);

    private Type? FindExisting(TypeName name) => _existing.GetOrAdd(name.AssemblyQualifiedName, Load);

    private Type? Load(string name)
    {
        try
        {
            return services.GetRequiredService<TypeResolver>().TryResolveType(name, out var type) ? type : null;
        }
        catch (Exception error) when (error is IOException or TypeLoadException or BadImageFormatException)
        {
            return null;
        }
    }

    [LoggerMessage(Level = LogLevel.Information,
        Message = "Stored records name the class '{FormerName}', which no longer exists. They are read as {Type}.")]
    private partial void LogRenamed(string formerName, Type type);
}

/// <summary>A name that the application has declared as a former name of a class.</summary>
/// <param name="Name">The former <see cref="Type.FullName"/>.</param>
/// <param name="Type">The class.</param>
internal sealed record FormerTypeName(string Name, Type Type);
