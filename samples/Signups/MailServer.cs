using System.Collections.Concurrent;

namespace Signups;

/// <summary>Stands for a service outside the cluster. A mail can come twice, so the server drops repeats by their id.</summary>
public sealed class MailServer
{
    private readonly ConcurrentDictionary<Guid, string> _delivered = [];
    private volatile bool _isUp;

    /// <summary>The recipient of each delivered mail.</summary>
    public ICollection<string> Recipients => _delivered.Values;

    public void Start() => _isUp = true;

    public Task SendAsync(Mail mail)
    {
        if (!_isUp)
            throw new IOException("The mail server is down.");
        _delivered.TryAdd(mail.Id, mail.To);
        return Task.CompletedTask;
    }
}
