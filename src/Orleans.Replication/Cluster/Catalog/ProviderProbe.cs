using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Providers;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Catalog;

/// <summary>
/// Finds out whether grains really get a Raft provider. Of two registrations with one name, the later one wins. That
/// may be a wrapper around ours, so its class decides nothing: the probe sends a read through it, and sees whether the
/// read arrives. A keyed service, by the provider's name in the catalog.
/// </summary>
/// <param name="resolve">Returns what grains get. For the default provider, they ask with and without its name.</param>
internal sealed class ProviderProbe(Func<IReadOnlyList<ProviderProbe.Resolved>> resolve, TimeProvider time)
{
    /// <summary>The entry that a probe reads of a real grain. No grain has a state or a reminder with this name.</summary>
    private const string EntryName = "sys.provider-probe";

    /// <summary>The grain that a probe reads first. Raft providers answer for it at once, without a group.</summary>
    private static readonly GrainId Grain = GrainId.Create("sys.provider-probe", "probe");

    /// <summary>How long a finding is used. A wrapper may have failed before it has passed the read on.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly Dictionary<(GrainType, string), (Task<(GrainType, string)?> Result, long At)> _renamings = [];
    private Task _lastRenaming = Task.CompletedTask;
    private IReadOnlyList<Resolved>? _resolved;
    private (Task<string?> Result, long At)? _finding;
    private volatile bool _isUsed;
    private volatile bool _hasArrived;
    private volatile bool _hasStoredArrived;
    private bool _passesStored;

    /// <summary>The type of the grain whose real entry is being probed. That happens only before any grain runs.</summary>
    private volatile string? _probedType;

    /// <summary>True if grains get an object of another class. It may be a wrapper.</summary>
    public bool HasOther => All.Any(provider => !provider.IsOwn);

    /// <summary>
    /// True if real calls have come through such an object. A wrapper may pass on only those of some grains.
    /// </summary>
    public bool IsUsedThroughOther => _isUsed && !All.Any(provider => provider.IsOwn);

    /// <summary>The class that grains get, if it is one of Orleans' own providers. Those wrap no other one.</summary>
    public Type? OrleansProvider => All is [var first, ..] && All.All(provider => provider.IsOfOrleans) ? first.Class : null;

    public StateArrivals States { get; } = new();

    private IReadOnlyList<Resolved> All
    {
        get
        {
            try
            {
                return _resolved ??= resolve();
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                // Grains fail with this error too, so none of them starts empty.
                return [];
            }
        }
    }

    /// <param name="provider">The provider's name in the catalog.</param>
    /// <param name="isOwn">True for the Raft provider itself.</param>
    /// <param name="read">
    /// Reads an entry of a grain. Null if only a grain can call the provider: then its use decides.
    /// </param>
    public static void Add<TService>(
        IServiceCollection services, string provider, Func<TService, bool> isOwn,
        Func<TService, GrainId, string, Task>? read = null)
        where TService : class
    {
        var name = DataNames.Split(provider).Name;
        services.TryAddKeyedSingleton(provider, (all, _) =>
            new ProviderProbe(() => Resolve(all), SiloTime.Of(all)));

        List<Resolved> Resolve(IServiceProvider all)
        {
            var named = name.Length > 0 ? all.GetKeyedService<TService>(name) : null;
            var unnamed = name is "" or ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME ? all.GetService<TService>() : null;
            return
            [
                .. from one in new[] { named, unnamed }.OfType<TService>().Distinct()
                   select new Resolved(one.GetType(), isOwn(one), read is null ? null : (grain, entry) => read(one, grain, entry)),
            ];
        }
    }

    public static ProviderProbe Of(IServiceProvider services, string provider) =>
        services.GetRequiredKeyedService<ProviderProbe>(provider);

    /// <summary>The Raft provider calls this when it is used.</summary>
    public void NoteUse()
    {
        if (!_isUsed)
            _isUsed = true;
    }

    /// <summary>The Raft provider calls this for a read.</summary>
    /// <returns>True for the probe, which the provider answers as a missing entry.</returns>
    /// <exception cref="OperationCanceledException">
    /// It is the probe with a real grain. That gets no answer, because a wrapper could cache it as the grain's state.
    /// </exception>
    public bool NoteRead(GrainId grain, string? name)
    {
        if (grain.Type == Grain.Type)
            return _hasArrived = true;
        var isOfStored = name?.Contains(EntryName, StringComparison.Ordinal) == true
            || (_probedType is { } probed && probed == grain.Type.ToString());
        if (isOfStored)
            _hasStoredArrived = true;
        if (isOfStored || States.NoteRead(grain, name))
            throw new OperationCanceledException("This read only checks that calls reach the Raft provider. They do.");

        NoteUse();
        return false;
    }

    /// <summary>Returns the class that grains get in place of the Raft provider; null if their reads reach it.</summary>
    public Task<string?> FindOtherAsync(CancellationToken cancellationToken)
    {
        if (!HasOther)
            return Task.FromResult<string?>(null);
        lock (_lock)
        {
            if (_finding is not var (result, at)
                || (result is { IsCompletedSuccessfully: true, Result: not null } && time.GetElapsedTime(at) >= Interval))
                _finding = (Task.Run(ProbeAsync, CancellationToken.None), time.GetTimestamp());
            return _finding.Value.Result.WaitAsync(cancellationToken);
        }
    }

    /// <summary>
    /// Like <see cref="FindOtherAsync"/>, but it also tries a grain with data, because a wrapper may refuse or divert
    /// grains that it does not know. Only one call may run at a time.
    /// </summary>
    /// <returns>The class, with an error if its read has failed. Such a read proves nothing.</returns>
    public async Task<(string Class, Exception? Error)?> FindHidingAsync(GrainId stored, CancellationToken cancellationToken)
    {
        if (_passesStored || await FindOtherAsync(cancellationToken).ConfigureAwait(false) is null)
            return null;
        (string, Exception?)? doubt = null;
        foreach (var other in All.Where(provider => !provider.IsOwn))
        {
            _hasStoredArrived = false;
            var error = await TryReadAsync(other, stored, EntryName).WaitAsync(cancellationToken).ConfigureAwait(false);
            if (_hasStoredArrived)
                continue;
            if (error is null)
                return (other.Class.ToString(), null);
            doubt = (other.Class.ToString(), error);
        }

        _passesStored = doubt is null;
        return doubt;
    }

    /// <summary>
    /// Returns a class that certainly hides data; null in any doubt. Call it before any grain runs. It caches nothing, because
    /// a wrapper may not work at that time.
    /// </summary>
    /// <param name="findStored">Returns an entry of the Raft provider, if it has one. It is not called for a plain wrapper.</param>
    public async Task<Type?> FindHidingAtStartAsync(Func<Task<ListedState?>> findStored, CancellationToken cancellationToken)
    {
        foreach (var other in All.Where(provider => !provider.IsOwn))
        {
            if (!other.IsOfOrleans && (other.Read is null || await ArrivesAsync(other, Grain, "probe").ConfigureAwait(false) == true))
                continue;
            if (await findStored().ConfigureAwait(false) is not { } stored)
                return null;
            if (other.IsOfOrleans)
                return other.Class;
            if (await ArrivesAsync(other, stored.Grain, EntryName).ConfigureAwait(false) != false)
                continue;

            // A wrapper may choose the provider by the name of the state.
            _probedType = stored.Grain.Type.ToString();
            var arrives = await ArrivesAsync(other, stored.Grain, stored.Name).ConfigureAwait(false);
            _probedType = null;
            if (arrives != true)
                return other.Class;
            _passesStored = true;
        }

        return null;

        // Null if the read has failed before it could arrive.
        async Task<bool?> ArrivesAsync(Resolved other, GrainId grain, string name)
        {
            _hasArrived = false;
            _hasStoredArrived = false;
            var error = await TryReadAsync(other, grain, name).WaitAsync(cancellationToken).ConfigureAwait(false);
            return _hasArrived || _hasStoredArrived ? true : error is null ? false : null;
        }
    }

    /// <summary>Reads a state of a grain that does not exist through what grains get, once in each interval.</summary>
    /// <returns>The names under which the read has arrived, if they are others.</returns>
    public Task<(GrainType Type, string Name)?> FindRenamedAsync(GrainType type, string name, CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            if (!_renamings.TryGetValue((type, name), out var known) || time.GetElapsedTime(known.At) >= Interval)
            {
                _renamings[(type, name)] = known = (ProbeStateAsync(_lastRenaming, type, name), time.GetTimestamp());
                _lastRenaming = known.Result;
            }

            return known.Result.WaitAsync(cancellationToken);
        }
    }

    private async Task<(GrainType, string)?> ProbeStateAsync(Task previous, GrainType type, string name)
    {
        await previous.ConfigureAwait(false);
        return await States.ProbeAsync(type, name, grain => Task.WhenAll(All.Select(one => TryReadAsync(one, grain, name))))
            .ConfigureAwait(false);
    }

    private async Task<Exception?> TryReadAsync(Resolved other, GrainId grain, string name)
    {
        try
        {
            if (other.Read is { } read)
                await Task.Run(() => read(grain, name)).WaitAsync(ReadTimeout, time).ConfigureAwait(false);
            return null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return error;
        }
    }

    private async Task<string?> ProbeAsync()
    {
        foreach (var other in All.Where(provider => !provider.IsOwn))
        {
            _hasArrived = false;
            await TryReadAsync(other, Grain, "probe").ConfigureAwait(false);
            if (!(other.Read is null ? _isUsed : _hasArrived))
                return other.Class.ToString();
        }

        return null;
    }

    /// <summary>An object that grains get as their provider.</summary>
    internal sealed record Resolved(Type Class, bool IsOwn, Func<GrainId, string, Task>? Read)
    {
        private static readonly string[] Stores = ["Memory", "Redis", "AdoNet", "AzureStorage", "Cosmos", "DynamoDB"];
        private static readonly string[] Kinds = ["Persistence", "Reminders", "Transactions"];

        // The reminder table in memory is in the assembly Orleans.Reminders itself.
        public bool IsOfOrleans { get; } = Class.Assembly.GetName().Name is var assembly
            && (assembly is "Orleans.Reminders" or "Orleans.EventSourcing"
                || Stores.Any(store => Kinds.Any(kind => assembly == $"Orleans.{kind}.{store}")));
    }
}
