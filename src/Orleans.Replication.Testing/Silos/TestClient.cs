using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;
using Orleans.Runtime.Messaging;

namespace Orleans.Replication.Testing.Silos;

/// <summary>The client of a test cluster. Its group knows it while it runs.</summary>
internal sealed class TestClient(SiloGroup group, IServiceProvider services) : ILifecycleParticipant<IClusterClientLifecycle>
{
    public void Participate(IClusterClientLifecycle observer) =>
        observer.Subscribe(nameof(TestClient), ServiceLifecycleStage.Active, _ => Set(this), _ => Set(null));

    /// <summary>Makes a call. False if the client has not found a running silo yet.</summary>
    public async Task<bool> IsConnectedAsync()
    {
        try
        {
            await services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0).GetHosts().ConfigureAwait(false);
            return true;
        }
        catch (Exception error)
        {
            // Other errors come from the test's own code, such as a call filter.
            return error is not (OrleansMessageRejectionException or ConnectionFailedException);
        }
    }

    private Task Set(TestClient? client)
    {
        group.Client = client;
        return Task.CompletedTask;
    }
}
