using System.Reflection;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Internals;

/// <summary>Lends sessions of the serializer whose tables of objects are used again. Thread-safe.</summary>
/// <remarks>
/// Orleans notes each object of a value in a new dictionary. With thousands of objects, that dictionary is on the large
/// object heap, where it keeps them all alive until a full collection. A hot state then pauses its leader often.
/// </remarks>
internal sealed class ReferenceTables(SerializerSessionPool sessions, InternalParts parts)
{
    private static readonly Part<FieldInfo> Written = FieldOf<Dictionary<object, uint>>("_objectToReferenceOverflow");
    private static readonly Part<FieldInfo> Read = FieldOf<Dictionary<uint, object>>("_referenceToObjectOverflow");

    /// <summary>Weak, so that a state which is no longer hot keeps no memory. Null while the tables are lent.</summary>
    private WeakReference<Loan>? _spare;

    /// <summary>Returns a session for writing or reading one value; null if a part is missing.</summary>
    public Loan? Lend()
    {
        if (!parts.Prefer("Large states with [BatchedOperations] are slower.", Written, Read))
            return null;
        var spare = Interlocked.Exchange(ref _spare, null);
        if (spare is null || !spare.TryGetTarget(out var loan))
            loan = new(this, sessions.GetSession());
        parts.Find(Written)!.SetValue(loan.Session.ReferencedObjects, loan.Ids);
        parts.Find(Read)!.SetValue(loan.Session.ReferencedObjects, loan.Objects);
        return loan;
    }

    private static Part<FieldInfo> FieldOf<TField>(string name) => new($"{nameof(ReferencedObjectCollection)}.{name}", () =>
    {
        var field = typeof(ReferencedObjectCollection).GetField(name, BindingFlags.Instance | BindingFlags.NonPublic);
        return field?.FieldType == typeof(TField) ? field : null;
    });

    /// <summary>A session with its tables. Dispose it once, after the value.</summary>
    internal sealed class Loan(ReferenceTables owner, SerializerSession session) : IDisposable
    {
        private WeakReference<Loan>? _self;

        public SerializerSession Session => session;

        public Dictionary<object, uint> Ids { get; } = new(ReferenceEqualityComparer.Instance);

        public Dictionary<uint, object> Objects { get; } = [];

        public void Dispose()
        {
            session.Reset();
            Ids.Clear();
            Objects.Clear();
            _self ??= new(this);
            Volatile.Write(ref owner._spare, _self);
        }
    }
}
