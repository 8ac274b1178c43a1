using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// Tells from the key of a row which states may read it. It knows the classes of the running silos, and those in the
/// catalog, whose silos may be stopped. Unlike <see cref="RowPlacement"/>, it also works on a client and in a backup.
/// </summary>
internal sealed class KnownStates
{
    private readonly string _format;
    private readonly IStateDeclarations? _declarations;
    private readonly ILookup<string, StateMapping> _states;

    /// <param name="format">A format of <see cref="OldKeys"/>.</param>
    /// <param name="services">Those of a silo or a client; null for a backup.</param>
    public KnownStates(string format, CatalogContent catalog, IServiceProvider? services)
    {
        (_format, _declarations) = (format, services?.GetService<IStateDeclarations>());
        var running = _declarations?.All
            ?? (services?.GetService<IClusterManifestProvider>()?.Current is { } manifest
                ? [.. StateMapping.In(manifest)]
                : []);

        // The catalog does not have the kinds of keys, so any key fits.
        var stored =
            from entry in catalog.Entries
            where entry.GrainType.Length > 0 && entry.StateName.Length > 0
            from place in entry.Places
            where place == DataNames.Outside || DataNames.KindOf(place) == DataNames.Storage
            select new StateMapping(entry.GrainType, Class: "", KeyKinds.Text, entry.StateName) { Place = place };
        _states = running.Concat(stored.ExceptBy(running.Select(IdOf), IdOf)).ToLookup(state => OldKeys.GroupOf(format, state));

        static (string, string, string?) IdOf(StateMapping state) => (state.Type, state.StateName, state.Place);
    }

    public static bool IsOf(StateMapping state, GrainType type) =>
        state.Type == Encoding.UTF8.GetString(DataNames.WithoutArguments(type.AsSpan()));

    /// <summary>Returns the state names of a grain type, in all providers.</summary>
    public IEnumerable<string> NamesOf(GrainType type) =>
        _states.SelectMany(states => states).Where(state => IsOf(state, type)).Select(state => state.StateName).Distinct();

    /// <summary>Returns the states, in any provider, whose key fits a row.</summary>
    public List<RowReader> ReadersOf(byte[] key) =>
        [.. _states[OldKeys.GroupOf(_format, key)].Select(state => OldKeys.Fit(_format, key, state)).OfType<RowReader>()];

    /// <param name="provider">The provider's name in the catalog.</param>
    public bool IsIn(string provider, RowReader reader) =>
        (_declarations?.PlaceOf(reader.Mapping, reader.State.Grain) ?? reader.Mapping.Place) == provider;

    /// <summary>True if a class may read a row from a provider.</summary>
    public bool Fits(string provider, byte[] key) => ReadersOf(key).Exists(reader => IsIn(provider, reader));

    /// <summary>
    /// Returns the state of a row if no other one fits its key, and it is in this provider; otherwise null.
    /// </summary>
    public RowReader? FindCertain(string provider, byte[] key) =>
        ReadersOf(key) is var all && all.TrueForAll(reader => reader.State == all[0].State)
        && all.FindAll(reader => reader.IsExact && IsIn(provider, reader)) is [var only, ..]
            ? only
            : null;
}
