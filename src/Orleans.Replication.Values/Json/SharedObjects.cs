using System.Collections.Concurrent;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Knows which initial objects all states share, such as <c>Money.Zero</c>. JSON would fill those with stored values. An
/// object is shared if two new states have it in the same place. Thread-safe.
/// </summary>
internal sealed class SharedObjects
{
    /// <summary>An entry ends with its object.</summary>
    private readonly ConditionalWeakTable<object, object?> _known = [];

    /// <summary>The place of each object that JSON creates.</summary>
    public Place Root { get; } = new();

    public bool Contains(object value) => _known.TryGetValue(value, out _);

    /// <summary>Compares what two new states have in a place.</summary>
    /// <returns>True if the object is shared.</returns>
    public bool Learn(Place place, object first, object? second)
    {
        var isShared = ReferenceEquals(first, second);
        if (isShared)
            _known.TryAdd(first, null);
        else
            place.IsOwn = true;
        return isShared;
    }

    /// <summary>A path of members through initial objects. Places grow only with the classes of the program.</summary>
    internal sealed class Place
    {
        private readonly ConcurrentDictionary<(Type Owner, string? Name), Place> _inner = [];

        /// <summary>True if each state is known to have an object of its own here.</summary>
        public bool IsOwn { get; set; }

        public Place Of(JsonMember member) =>
            _inner.GetOrAdd((member.Owner.CreatedType, member.Property.PropertyName), static _ => new());
    }
}
