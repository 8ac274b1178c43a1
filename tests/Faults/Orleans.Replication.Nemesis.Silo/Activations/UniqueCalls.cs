using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Hosting;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Replication.Nemesis.Silo.Providers;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Nemesis.Silo.Activations;

/// <summary>A grain that must have one activation.</summary>
public interface IUniqueGrain : IGrainWithIntegerKey
{
    /// <summary>Returns the name of the activation's silo, and its fencing token.</summary>
    Task<(string Host, long Token)> WhoAsync();
}

/// <inheritdoc cref="IUniqueGrain"/>
[GrainDirectory(ProviderCalls.Directory), RandomPlacement]
public sealed class UniqueGrain(ILocalSiloDetails silo) : Grain, IUniqueGrain
{
    /// <inheritdoc/>
    public Task<(string Host, long Token)> WhoAsync() => Task.FromResult((silo.Name, this.GetFencingToken()));
}

/// <summary>An answered call. The times are those of <see cref="Stopwatch"/>, which all processes of a machine share.</summary>
internal sealed record UniqueAnswer(string Caller, bool CallerLeads, int Grain, string Host, long Token, long Began, long Ended);

/// <summary>The job <c>activations</c>: calls each grain five times a second, also while earlier calls wait, and reports the answers.</summary>
internal sealed class UniqueCalls(SiloName name, IGrainFactory grains, IReplicationHost replication) : BackgroundService
{
    public const int Grains = 3;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(200));
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            for (var grain = 0; grain < Grains; grain++)
                _ = CallAsync(grain);
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "Calls fail during a fault. Only answers can violate the rule.")]
    private async Task CallAsync(int grain)
    {
        try
        {
            var began = Stopwatch.GetTimestamp();
            var (host, token) = await grains.GetGrain<IUniqueGrain>(grain).WhoAsync();
            var ended = Stopwatch.GetTimestamp();
            var leads = replication.GetGroup(ReplicationGroups.Default).GetStatus().Role == RaftRole.Leader;
            Report.Write(new UniqueAnswer(name.Value, leads, grain, host, token, began, ended));
        }
        catch (Exception)
        {
        }
    }
}
