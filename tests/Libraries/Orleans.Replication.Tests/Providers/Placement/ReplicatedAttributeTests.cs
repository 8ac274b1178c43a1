using Orleans.Metadata;
using Orleans.Replication.Placement;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Placement;

/// <summary>What the attribute says about a class to every silo.</summary>
public sealed class ReplicatedAttributeTests
{
    [Fact]
    public void The_attribute_sets_the_group_disables_the_directory_and_makes_the_grain_immovable()
    {
        var properties = new Dictionary<string, string>();
        ((IGrainPropertiesProviderAttribute)new ReplicatedAttribute("money")).Populate(null!, typeof(ReplicatedAttributeTests), GrainType.Create("t"), properties);
        Assert.Equal("money", properties[ReplicatedPlacement.GroupProperty]);
        Assert.Equal(ReplicatedPlacement.DirectoryName, properties[WellKnownGrainTypeProperties.GrainDirectory]);
        Assert.Equal(nameof(ReplicatedPlacement), properties[WellKnownGrainTypeProperties.PlacementStrategy]);

        // ImmovableKind.Any: neither the rebalancer nor the repartitioner.
        Assert.Equal("3", properties[WellKnownGrainTypeProperties.Immovable]);
    }
}
