using CsCheck;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>An object with others in it, as a field of its own type, of any type, and in collections.</summary>
[GenerateSerializer]
[Alias("Tests.Nest")]
public sealed record Nest
{
    [Id(0)]
    public Nest? Next { get; init; }

    [Id(1)]
    public object? Any { get; init; }

    [Id(2)]
    public List<Nest>? Several { get; init; }

    [Id(3)]
    public string? Text { get; init; }

    [Id(9)]
    public Guid Id { get; init; }

    [Id(300)]
    public double Number { get; init; }

    /// <summary>Nests one in the other.</summary>
    public static Nest Of(int depth)
    {
        var nest = new Nest();
        for (var i = 1; i < depth; i++)
            nest = new Nest { Next = nest };
        return nest;
    }
}

public sealed class NestingTests : IDisposable
{
    private static readonly byte[] Key = StateKey.Encode(GrainId.Create("nest", "1"), "state");

    private static readonly Gen<Nest> Nests = Gen.Recursive<Nest>((depth, inner) => depth == 12
        ? Gen.Const(new Nest())
        : Gen.Select(
            Gen.OneOf(Gen.Const((Nest?)null), inner.Select(nest => (Nest?)nest)),
            Gen.OneOf(Gen.Const((object?)null), Gen.Int.Select(number => (object?)number), Gen.String.Select(text => (object?)text), inner.Select(nest => (object?)nest)),
            Gen.OneOf(Gen.Const((List<Nest>?)null), inner.Select(nest => (List<Nest>?)[nest])),
            Gen.String,
            Gen.Guid,
            Gen.Double,
            (next, any, several, text, id, number) => new Nest { Next = next, Any = any, Several = several, Text = text, Id = id, Number = number }));

    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();

    public void Dispose() => _services.Dispose();

    [Fact]
    public void The_computed_depth_of_a_serialized_object_is_at_least_its_real_depth() =>
        Nests.Sample(nest => Assert.InRange(Nesting.DepthOf(Serializer.SerializeToArray(nest)), DepthOf(nest), 3 * DepthOf(nest)), iter: 500);

    [Theory]
    [InlineData(1)]
    [InlineData(200)]
    [InlineData(3_000)]
    public void Each_object_in_a_chain_is_one_level(int depth) => Assert.Equal(depth, Nesting.DepthOf(Serializer.SerializeToArray(Nest.Of(depth))));

    [Theory]
    [InlineData(Nesting.MaxDepth + 1, "257 levels deep; the limit is 256 levels")]
    [InlineData(1_000_000, "the stack of this thread is too small")]
    public void An_object_that_is_nested_too_deep_is_refused_and_the_process_continues(int depth, string found)
    {
        using var destination = new FieldWriter();
        var error = Assert.Throws<ArgumentException>(() => Nesting.Serialize(Serializer.GetSerializer<Nest>(), Nest.Of(depth), destination, "The value of", Key));
        Assert.StartsWith("The value of state 'state' of grain nest/1 has objects nested", error.Message, StringComparison.Ordinal);
        Assert.Contains(found, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_same_nesting_limit_applies_to_storage_providers_with_the_Orleans_serializer()
    {
        var values = new ProviderValues(new OrleansGrainStorageSerializer(Serializer));
        Assert.False(values.Write(Nest.Of(Nesting.MaxDepth), "The event").IsEmpty);
        var error = Assert.Throws<ArgumentException>(() => values.Write(Nest.Of(Nesting.MaxDepth + 1), "The event"));
        Assert.StartsWith("The event has objects nested 257 levels deep", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_object_at_the_nesting_limit_needs_less_than_a_quarter_of_the_smallest_stack()
    {
        // What follows must not run on the small stack.
        var read = new TaskCompletionSource<int>(TaskCreationOptions.RunContinuationsAsynchronously);
        new Thread(
            () =>
            {
                try
                {
                    using var destination = new FieldWriter();
                    Nesting.Serialize(Serializer.GetSerializer<Nest>(), Nest.Of(Nesting.MaxDepth), destination, "The value of", Key);
                    read.SetResult(DepthOf(Serializer.Deserialize<Nest>(destination.WrittenMemory)));
                }
                catch (Exception error)
                {
                    read.SetException(error);
                }
            },
            maxStackSize: 384 << 10).Start();
        Assert.Equal(Nesting.MaxDepth, await read.Task);
    }

    [Fact]
    public void Random_bytes_have_a_depth_or_are_refused() => Gen.Byte.Array[0, 60].Sample(bytes =>
    {
        try
        {
            Nesting.Check(bytes, "The value of", Key);
        }
        catch (ArgumentException)
        {
            // As it should be.
        }
    });

    private Serializer Serializer => _services.GetRequiredService<Serializer>();

    private static int DepthOf(Nest? nest) =>
        nest is null ? 0 : 1 + Math.Max(Math.Max(DepthOf(nest.Next), DepthOf(nest.Any as Nest)), nest.Several?.Max(DepthOf) ?? 0);
}
