using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Hosting;
using Orleans.Placement;
using Orleans.Replication.Nemesis.Silo.Providers;
using Orleans.Runtime;

namespace Orleans.Replication.Nemesis.Silo.Activations;

/// <summary>An ordinary grain of the default directory. It reads from its memory.</summary>
public interface ITallyGrain : IGrainWithIntegerKey
{
    /// <summary>Returns the name of the activation's silo, and the count after the call.</summary>
    Task<(string Host, long Count)> CountAsync(bool adds);
}

/// <inheritdoc cref="ITallyGrain"/>
[RandomPlacement]
public sealed class TallyGrain([PersistentState("tally")] IPersistentState<long> count, ILocalSiloDetails silo)
    : Grain, ITallyGrain
{
    /// <inheritdoc/>
    public async Task<(string Host, long Count)> CountAsync(bool adds)
    {
        if (adds)
            await AddAsync();
        return (silo.Name, count.State);
    }

    private async Task AddAsync()
    {
        try
        {
            count.State++;
            await count.WriteStateAsync();
        }
        catch
        {
            DeactivateOnIdle();
            throw;
        }
    }
}

/// <summary>An answered call. The times are those of <see cref="Stopwatch"/>, which all processes share.</summary>
internal sealed record TallyAnswer(string Caller, int Grain, bool Adds, string Host, long Count, long Began, long Ended);

/// <summary>The job <c>ordinary</c>: calls each grain twice a second, also while earlier calls wait.</summary>
internal sealed class OrdinaryCalls(SiloName name, IGrainFactory grains) : BackgroundService
{
    public const int Grains = 48;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(500));
        for (var round = 0; await timer.WaitForNextTickAsync(stoppingToken); round++)
        {
            for (var grain = 0; grain < Grains; grain++)
                _ = CallAsync(grain, adds: (round + grain) % 3 == 0);
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "Calls fail during a fault. Only answers can violate the rule.")]
    private async Task CallAsync(int grain, bool adds)
    {
        try
        {
            var began = Stopwatch.GetTimestamp();
            var (host, count) = await grains.GetGrain<ITallyGrain>(grain).CountAsync(adds);
            Report.Write(new TallyAnswer(name.Value, grain, adds, host, count, began, Stopwatch.GetTimestamp()));
        }
        catch (Exception)
        {
        }
    }
}
