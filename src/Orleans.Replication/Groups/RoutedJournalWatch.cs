namespace Orleans.Replication.Groups;

/// <summary>Watches a journal in the group that has it, also after a move.</summary>
internal sealed class RoutedJournalWatch : IDisposable
{
    private readonly Lock _lock = new();
    private readonly DataRoute _route;
    private readonly Func<IGroupClient> _find;
    private readonly byte[] _journal;
    private readonly Action<long> _changed;
    private readonly IDisposable _following;
    private (IGroupClient Group, IDisposable Watch)? _current;

    /// <param name="route">The route of the provider.</param>
    /// <param name="find">Returns the group that has the journal now.</param>
    /// <param name="journal">The key of the journal's header.</param>
    /// <param name="changed">See <see cref="IGroupClient.WatchJournal"/>.</param>
    public RoutedJournalWatch(DataRoute route, Func<IGroupClient> find, byte[] journal, Action<long> changed)
    {
        (_route, _find, _journal, _changed) = (route, find, journal, changed);
        var group = find();
        _current = (group, group.WatchJournal(journal, changed));
        _following = route.Routes.Changed.Add(Follow);
        Follow();
    }

    public void Dispose()
    {
        _following.Dispose();
        lock (_lock)
        {
            _current?.Watch.Dispose();
            _current = null;
        }
    }

    private void Follow()
    {
        try
        {
            lock (_lock)
            {
                if (_current is not var (last, watch) || (_find() is var group && group == last))
                    return;
                _current = (group, group.WatchJournal(_journal, _changed));
                watch.Dispose();
            }

            // The journal may have changed in the new place already.
            _changed(_route.Floor);
        }
        catch (ReplicationException)
        {
            // The settings of this silo contradict the catalog. Each call of the grain reports that.
        }
    }
}
