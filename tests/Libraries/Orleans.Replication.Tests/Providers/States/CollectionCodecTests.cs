using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Tests.Providers.States;

public sealed class CollectionCodecTests
{
    [Theory]
    [InlineData(typeof(IEnumerable<int>), typeof(List<int>))]
    [InlineData(typeof(IReadOnlyList<int>), typeof(List<int>))]
    [InlineData(typeof(ICollection<int>), typeof(List<int>))]
    [InlineData(typeof(IReadOnlySet<int>), typeof(HashSet<int>))]
    [InlineData(typeof(IDictionary<int, string>), typeof(Dictionary<int, string>))]
    [InlineData(typeof(Queue<int>), null)]
    public void Only_the_codec_of_an_interface_stands_for_a_collection(Type declared, Type? expected)
    {
        using var services = new ServiceCollection().AddSerializer().BuildServiceProvider();
        var codec = services.GetRequiredService<CodecProvider>().GetCodec(declared).GetType();
        Assert.Equal(expected ?? codec, WireShape.WrittenAs(codec));
    }
}
