using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <inheritdoc cref="IPreciousGrain"/>
[GrainDirectory(DirectoryName)]
[RandomPlacement]
public sealed class PreciousGrain : Grain, IPreciousGrain
{
    /// <summary>The directory's name.</summary>
    public const string DirectoryName = "raft";

    /// <inheritdoc/>
    public Task<(string Activation, string Silo)> WhoAsync() =>
        Task.FromResult((GrainContext.ActivationId.ToParsableString(), GrainContext.Address.SiloAddress!.ToParsableString()));

    /// <inheritdoc/>
    public Task LeaveAsync()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }
}
