using System.Collections.Immutable;
using Orleans.Concurrency;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>
/// Settings that every silo has and can watch. A change of several settings is atomic. All settings are read and written together, so use one grain for at most a few
/// hundred settings.
/// </summary>
[Alias("Orleans.Replication.Recipes.IConfigurationGrain")]
public interface IConfigurationGrain : IGrainWithStringKey
{
    /// <summary>Reads all settings from the caller's own silo, as one consistent version.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<Settings> Get(ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>Changes several settings atomically.</summary>
    /// <param name="changes">The new values; null removes a setting. Other settings do not change.</param>
    /// <param name="expectedVersion">The version that the settings must have; 0 when none may have been set; null for no condition.</param>
    /// <returns>Whether the settings were changed, and the current settings.</returns>
    [Alias("Change")]
    ValueTask<SettingsChange> Change(ImmutableSortedDictionary<string, string?> changes, long? expectedVersion = null);

    /// <summary>Changes one setting. Null removes it.</summary>
    /// <returns>The new settings.</returns>
    [Alias("Set")]
    ValueTask<Settings> Set(string key, string? value);

    /// <summary>
    /// Watches the settings. Returns the settings after each change, once and in order. When some changes are no longer known, it returns the current settings instead.
    /// Runs until it is cancelled. To resume, on this silo or another one, pass the last version.
    /// </summary>
    /// <param name="afterVersion">The last version that the caller has; 0 for none; null for new changes only.</param>
    /// <param name="cancellationToken">Ends the watch.</param>
    [ReadOnly]
    [Alias("Watch")]
    IAsyncEnumerable<Settings> Watch(long? afterVersion = null, CancellationToken cancellationToken = default);
}

/// <summary>All settings.</summary>
/// <param name="Version">Increases with every change; 0 when nothing was ever set.</param>
/// <param name="Values">The settings, in the ordinal order of their keys.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.Settings")]
public sealed record Settings([property: Id(0)] long Version, [property: Id(1)] ImmutableSortedDictionary<string, string> Values);

/// <summary>The result of a change of settings.</summary>
/// <param name="Changed">False when the settings did not have the expected version. Nothing was changed then.</param>
/// <param name="Now">The current settings.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SettingsChange")]
public sealed record SettingsChange([property: Id(0)] bool Changed, [property: Id(1)] Settings Now);

/// <inheritdoc cref="IConfigurationGrain"/>
[Replicated]
internal sealed class ConfigurationGrain([ReplicatedState("configuration")] IReplicatedState<ConfigurationState> configuration) : Grain, IConfigurationGrain
{
    public ValueTask<Settings> Get(ReadConsistency consistency) => configuration.ReadAsync(state => state.Settings, consistency);

    public ValueTask<SettingsChange> Change(ImmutableSortedDictionary<string, string?> changes, long? expectedVersion) =>
        configuration.ApplyAsync(new ChangeSettings([.. changes], expectedVersion));

    public async ValueTask<Settings> Set(string key, string? value) => (await configuration.ApplyAsync(new ChangeSettings([new(key, value)], null))).Now;

    public async IAsyncEnumerable<Settings> Watch(long? afterVersion, [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var change in configuration.WatchAsync(afterVersion, cancellationToken))
            yield return change.Value.Settings;
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ConfigurationState")]
internal sealed record ConfigurationState : IHasTokens<ConfigurationState>
{
    [Id(0)] public Settings Settings { get; init; } = new(0, ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal));

    public ConfigurationState After(ConfigurationState former, long version) =>
        new() { Settings = Settings with { Version = Math.Max(Settings.Version, version + 1) } };
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ChangeSettings")]
internal sealed record ChangeSettings([property: Id(0)] ImmutableArray<KeyValuePair<string, string?>> Changes, [property: Id(1)] long? ExpectedVersion)
    : IReplicatedOperation<ConfigurationState, SettingsChange>
{
    public OperationResult<ConfigurationState, SettingsChange> Apply(ConfigurationState state, in OperationContext context)
    {
        if (ExpectedVersion is { } expected && expected != state.Settings.Version)
            return (state, new(false, state.Settings));
        var values = state.Settings.Values;
        foreach (var (key, value) in Changes)
            values = value is null ? values.Remove(key) : values.SetItem(key, value);

        // Return the same state when nothing has changed, so that no event is raised.
        if (ReferenceEquals(values, state.Settings.Values))
            return (state, new(true, state.Settings));
        var settings = new Settings(context.Index, values);
        return (new ConfigurationState { Settings = settings }, new(true, settings));
    }
}
