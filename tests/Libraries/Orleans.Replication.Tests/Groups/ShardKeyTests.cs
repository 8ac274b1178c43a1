using Orleans.Replication.Groups;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups;

/// <summary>The rule that assigns grains to shards.</summary>
public sealed class ShardKeyTests
{
    /// <summary>
    /// These values can never change, because stored records are where this rule has put them. They were computed by another implementation of XXH64. If this test fails, correct the rule and not the
    /// test.
    /// </summary>
    [Theory]
    [InlineData("order", "42", 127, 31, 927)]
    [InlineData("account", "Ада/1", 59, 27, 475)]
    [InlineData("device", "4f0c9f3a6f0b4a0e8d5f7d0b8f3c2a11", 179, 19, 963)]
    [InlineData("order", "{customer-7}-42", 255, 31, 959)]
    [InlineData("customer", "{customer-7}", 255, 31, 959)]
    [InlineData("order", "42+{customer-7}", 255, 31, 959)]
    [InlineData("order", "{a}{b}", 91, 27, 955)]
    [InlineData("order", "}{42}", 185, 25, 401)]
    [InlineData("order", "{42", 88, 24, 488)]
    [InlineData("order", "{}42", 42, 10, 882)]
    public void The_shard_of_a_grain_never_changes(string type, string key, int of256, int of32, int of1000)
    {
        var grain = GrainId.Create(type, key);
        Assert.Equal((of256, of32, of1000), (ShardKey.GetShard(grain, 256), ShardKey.GetShard(grain, 32), ShardKey.GetShard(grain, 1000)));
    }

    [Fact]
    public void Long_keys_have_a_shard_too() => Assert.Equal(570, ShardKey.GetShard(GrainId.Create("order", new string('k', 300)), 1000));

    [Theory]
    [InlineData("integers")]
    [InlineData("guids")]
    [InlineData("texts")]
    [InlineData("marked")]
    public void Each_shard_receives_about_the_same_number_of_grains(string keys)
    {
        const int shards = 256;
        const int perShard = 1_000;
        var random = new Random(1);
        var guid = new byte[16];
        var grains = new int[shards];
        for (var i = 0; i < shards * perShard; i++)
        {
            random.NextBytes(guid);
            var key = keys switch
            {
                "integers" => GrainIdKeyExtensions.CreateIntegerKey(i),
                "guids" => GrainIdKeyExtensions.CreateGuidKey(new Guid(guid)),
                "texts" => IdSpan.Create($"customer-{i:D8}"),
                _ => IdSpan.Create($"cart/{{customer-{i}}}"),
            };
            grains[ShardKey.GetShard(new(GrainType.Create("order"), key), shards)]++;
        }

        // The standard deviation is 32 grains.
        Assert.All(grains, count => Assert.InRange(count, perShard - 160, perShard + 160));
    }
}
