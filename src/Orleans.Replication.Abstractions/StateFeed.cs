using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>Describes a feed of the changes of the states of grains. Create a <see cref="StateFeed{TState}"/>.</summary>
public abstract class StateFeed
{
    private protected StateFeed(string name, string grainType, string stateName)
    {
        StateIndex.RequireName(name, "a feed");
        ArgumentException.ThrowIfNullOrEmpty(grainType);
        ArgumentException.ThrowIfNullOrEmpty(stateName);
        Name = name;
        GrainType = grainType;
        StateName = stateName;
    }

    /// <summary>The name of the feed, unique in the cluster.</summary>
    public string Name { get; }

    /// <inheritdoc cref="StateIndex.GrainType"/>
    public string GrainType { get; }

    /// <inheritdoc cref="StateIndex.StateName"/>
    public string StateName { get; }

    /// <summary>
    /// How long the feed keeps a deletion, with the key of its grain. A reader that has missed a removed deletion starts over.
    /// If silos differ, the longest time counts. At least one second. Default: seven days.
    /// </summary>
    public TimeSpan KeepDeletions
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(value, TimeSpan.FromSeconds(1), nameof(KeepDeletions));
            field = value;
        }
    } = TimeSpan.FromDays(7);

    internal abstract Type StateType { get; }
}

/// <summary>
/// Describes a feed with the latest version of one state of all grains of a type. Declare it with <c>AddStateFeed</c> on each
/// silo with a replica, and read it with <see cref="IStateFeeds"/>.
/// </summary>
/// <typeparam name="TState">The type of the state, as the grain declares it.</typeparam>
public sealed class StateFeed<TState> : StateFeed
{
    /// <summary>Describes a feed.</summary>
    /// <param name="name">The name of the feed: up to 64 ASCII letters, digits, '-', '_' and '.'.</param>
    /// <param name="grainType">The grain type, as in a grain id.</param>
    /// <param name="stateName">The name of the state.</param>
    public StateFeed(string name, string grainType, string stateName)
        : base(name, grainType, stateName)
    {
    }

    internal override Type StateType => typeof(TState);
}

/// <summary>Reads feeds of changes. Silos have this service, and so do clients with the <c>AccessToken</c>.</summary>
public interface IStateFeeds
{
    /// <summary>
    /// Returns the states that have changed after a cursor. A reader that applies each page, and keeps its cursor, ends with
    /// exactly the stored states. A state that has changed twice may appear once, and an unchanged state may appear again.
    /// </summary>
    /// <remarks>
    /// A page has about 1,000 changes or 4 MiB at most. At the end of the feed, the call waits up to five seconds for a change,
    /// and then returns a page without changes. The cluster stores nothing about a reader, so a failed call can be repeated.
    /// </remarks>
    /// <param name="feed">The feed.</param>
    /// <param name="cursor">The <see cref="FeedPage{TState}.Cursor"/> of the last applied page. Null or empty begins with all states.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ArgumentException">The cursor is damaged, or belongs to another feed or another <c>ServiceId</c>.</exception>
    /// <exception cref="ReplicationUnavailableException">A group has not answered, or the feed is not built yet. Retry later.</exception>
    /// <exception cref="ReplicationConfigurationException">
    /// The cluster's feed is for another state, or this process lacks the serializer.
    /// </exception>
    /// <exception cref="InvalidDataException">A state cannot be read. The feed continues once that state is repaired or deleted.</exception>
    Task<FeedPage<TState>> ReadAsync<TState>(StateFeed<TState> feed, string? cursor, CancellationToken cancellationToken = default);
}

/// <summary>The answer of <see cref="IStateFeeds.ReadAsync"/>.</summary>
/// <typeparam name="TState">The type of the state.</typeparam>
/// <param name="Changes">The changes. Each grain appears at most once.</param>
/// <param name="Cursor">Continues after this page. Store it together with the changes. It has only ASCII characters.</param>
/// <param name="StartsOver">
/// True if the reader must forget all that it has, before it applies this page. This page and the next ones then have all states.
/// </param>
/// <param name="IsAtEnd">True if the reader now has each change that was acknowledged before the call.</param>
public sealed record FeedPage<TState>(IReadOnlyList<FeedChange<TState>> Changes, string Cursor, bool StartsOver, bool IsAtEnd);

/// <summary>The latest version of a state, or its deletion.</summary>
/// <typeparam name="TState">The type of the state.</typeparam>
/// <param name="Grain">The grain.</param>
/// <param name="State">The whole state; the default value for a deletion.</param>
/// <param name="IsDeleted">True if the state was cleared, has expired or was deleted. The reader may never have had it.</param>
public readonly record struct FeedChange<TState>(
    GrainId Grain, TState? State,
    [property: System.Diagnostics.CodeAnalysis.MemberNotNullWhen(false, nameof(FeedChange<>.State))] bool IsDeleted);
