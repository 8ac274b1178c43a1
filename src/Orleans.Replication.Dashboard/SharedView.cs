using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Model;

namespace Orleans.Replication.Dashboard;

/// <summary>The data of the page as JSON. All open pages share one gathering, and nothing is gathered without a request.</summary>
internal sealed class SharedView(IServiceProvider services)
{
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(3);

    private readonly ClusterSurvey _survey = ActivatorUtilities.CreateInstance<ClusterSurvey>(
        services, ActivatorUtilities.CreateInstance<UsageCache>(services));

    private readonly TimeProvider _time = SiloTime.Of(services);
    private readonly Lock _gate = new();
    private Task<byte[]>? _current;
    private long _startedAt;

    public Task<byte[]> GetAsync()
    {
        lock (_gate)
        {
            if (_current is null || (_current.IsCompleted && _time.GetElapsedTime(_startedAt) >= MaxAge))
                (_current, _startedAt) = (Task.Run(GatherAsync), _time.GetTimestamp());
            return _current;
        }
    }

    private async Task<byte[]> GatherAsync() =>
        JsonSerializer.SerializeToUtf8Bytes(await _survey.GatherAsync().ConfigureAwait(false), JsonSerializerOptions.Web);
}
