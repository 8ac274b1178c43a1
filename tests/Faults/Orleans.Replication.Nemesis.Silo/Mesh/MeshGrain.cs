using Orleans.Placement;
using Orleans.Runtime;

namespace Orleans.Replication.Nemesis.Silo.Mesh;

/// <summary>An ordinary grain that reports where it is.</summary>
public interface IMeshGrain : IGrainWithStringKey
{
    /// <summary>Returns the address of its silo.</summary>
    ValueTask<string> Where();
}

/// <inheritdoc/>
[RandomPlacement]
public sealed class MeshGrain(ILocalSiloDetails silo) : Grain, IMeshGrain
{
    /// <inheritdoc/>
    public ValueTask<string> Where() => new(silo.SiloAddress.ToParsableString());
}
