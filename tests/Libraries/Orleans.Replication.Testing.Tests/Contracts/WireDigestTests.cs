using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Serialization.Builds;
using Orleans.Serialization;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>The hashes of values in Orleans' binary format.</summary>
public sealed class WireDigestTests(Builds builds) : IClassFixture<Builds>
{
    private static readonly Dictionary<string, Func<Box>> Values = new()
    {
        ["empty"] = () => new(),
        ["numbers"] = () => new() { First = 7, Second = 1L << 60, Far = 1.5 },
        ["texts"] = () => new() { Text = "tea", First = new string("tea".AsSpan()) },
        ["shared text"] = () => new() { Text = "tea", First = "tea" },
        ["objects"] = () => new() { First = new Box { Text = "a" }, Second = new Box { Text = "a" } },
        ["shared object"] = () => Twice(new Box { Text = "a" }),
        ["empty arrays"] = () => new() { First = Array.CreateInstance(typeof(Box), 0), Second = Array.CreateInstance(typeof(Box), 0) },
        ["shared empty array"] = () => Twice(Array.Empty<Box>()),
        ["subclass"] = () => new() { First = new Crate { Text = "a", Weight = 3 } },
        ["collections"] = () => new() { First = new List<int> { 1, 2 }, Second = new Dictionary<string, Box> { ["k"] = new() } },
        ["cycle to the root"] = () => Ring(toRoot: true),
        ["cycle to itself"] = () => Ring(toRoot: false),
    };

    private Serializer Serializer => builds.Services.GetRequiredService<Serializer>();

    /// <summary>Silos of different releases compare these hashes. Never change a row.</summary>
    [Theory]
    [InlineData("empty", "4266658b 1 1 1 1")]
    [InlineData("numbers", "efc29640 1 168002a1 23ca134d aafa7429")]
    [InlineData("texts", "22f51b6f 928470fb 928470fb 1 1")]
    [InlineData("shared text", "22f51b6f 928470fb 928470fb 1 1")]
    [InlineData("objects", "1629620e 1 89232783 89232783 1")]
    [InlineData("shared object", "1629620e 1 89232783 89232783 1")]
    [InlineData("shared empty array", "3d99a011 1 3a9659a9 3a9659a9 1")]
    [InlineData("subclass", "c2b9f097 1 572b7141 1 1")]
    [InlineData("collections", "c9abc295 1 d8e082cd 40ccbc75 1")]
    [InlineData("cycle to the root", "3477cf39 1 c25213d5 c25213d5 1")]
    [InlineData("cycle to itself", "3477cf39 1 c25213d5 c25213d5 1")]
    public void A_value_and_its_members_have_their_released_digests(string value, string expected) =>
        Assert.Equal(expected, DigestsOf(BytesOf(value)));

    /// <summary>A codec of an application may number its fields wrongly. A reference then leads to a number, or to a reference.</summary>
    [Theory]
    [InlineData("20000FC105E0", "7f2df39b 4ff9bda 4ff9bda")]
    [InlineData("20C001C105E0", "32507f10 1 2")]
    public void An_irregular_reference_has_its_released_digest(string bytes, string expected) =>
        Assert.Equal(expected, DigestsOf(Convert.FromHexString(bytes)));

    [Fact]
    public void Only_values_that_a_grain_cannot_tell_apart_count_as_equal() => Assert.Equal(
        ["texts = shared text", "empty arrays = shared empty array"],
        Values.Keys.GroupBy(value => WireDigest.Of(BytesOf(value), Serializer.SessionPool))
            .Where(equal => equal.Count() > 1).Select(equal => string.Join(" = ", equal)));

    [Theory]
    [InlineData("texts", "empty", true)]
    [InlineData("empty", "texts", false)]
    [InlineData("shared text", "texts", true)]
    [InlineData("objects", "shared object", true)]
    [InlineData("shared object", "objects", false)]
    [InlineData("objects", "subclass", false)]
    public void A_value_has_the_places_of_its_members_that_are_not_null(string value, string other, bool hasAll) => Assert.Equal(
        hasAll,
        WireDigest.PlacesIn(BytesOf(value), Serializer.SessionPool).IsSupersetOf(WireDigest.PlacesIn(BytesOf(other), Serializer.SessionPool)));

    private static Box Twice(object shared) => new() { First = shared, Second = shared };

    private static Box Ring(bool toRoot)
    {
        var inner = new Box();
        var root = Twice(inner);
        inner.First = toRoot ? root : inner;
        return root;
    }

    private byte[] BytesOf(string value) => Serializer.SerializeToArray(Values[value]());

    private string DigestsOf(byte[] bytes)
    {
        var root = WireField.Read(bytes, Serializer.SessionPool);
        return string.Join(' ', root.Members!.Prepend(root).Select(field => $"{field.Digest:x}"));
    }

    [GenerateSerializer]
    [Alias("digest-box")]
    public class Box
    {
        [Id(0)]
        public string? Text { get; set; }

        [Id(1)]
        public object? First { get; set; }

        [Id(2)]
        public object? Second { get; set; }

        [Id(40)]
        public object? Far { get; set; }
    }

    [GenerateSerializer]
    [Alias("digest-crate")]
    public sealed class Crate : Box
    {
        [Id(0)]
        public int Weight { get; set; }
    }
}
