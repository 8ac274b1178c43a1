using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// The classes with implicit subscriptions that one pulling agent may have missed. An agent looks for the subscribers of a
/// stream only once, so it never serves a class that was absent then. Its checkpoints stay before the events of such a class,
/// and it must start again when the class is there. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class MissedClasses(SubscriberClasses classes)
{
    /// <summary>The classes that were bound all the time since the first news.</summary>
    private Dictionary<GrainType, SubscriberClass> _steady = [];
    private SubscriberClass[] _missed = [];
    private ClassView? _view;

    /// <summary>True once the agent has had a stream to look up.</summary>
    public bool HasBegun { get; set; }

    public SubscriberClass[] Find()
    {
        if (classes.Current is var view && !ReferenceEquals(view, _view))
        {
            _steady = view.Implicit
                .Where(one => HasBegun ? _steady.TryGetValue(one.Type, out var earlier) && one.Continues(earlier) : one.IsBound)
                .ToDictionary(one => one.Type);
            (_view, _missed) = (view, Array.FindAll(view.Implicit, one => !_steady.ContainsKey(one.Type)));
        }

        return _missed;
    }

    public bool Contains(GrainType type)
    {
        foreach (var missed in Find())
        {
            if (missed.Type == type)
                return true;
        }

        return false;
    }
}
