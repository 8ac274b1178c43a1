using CsCheck;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Tests.Architecture;
using Orleans.Serialization;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Tests.Groups.States;

public sealed class ReferenceTablesTests : IDisposable
{
    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();

    public void Dispose() => _services.Dispose();

    [Fact]
    public void Used_tables_give_the_bytes_and_the_shared_objects_of_new_ones()
    {
        var tables = Create(new MissingPart("none"));
        var serializer = _services.GetRequiredService<Serializer<List<object>>>();

        // Some of these are equal, but none are the same.
        object[] pool = [.. Enumerable.Range(0, 200).Select(i => Tuple.Create(i % 7))];
        Gen.Int[0, pool.Length - 1].Select(i => pool[i]).List[0, 300].Sample(value =>
        {
            var expected = serializer.SerializeToArray(value);
            var written = new byte[expected.Length + 1024];
            using (var writing = tables.Lend()!)
                Assert.Equal(expected, written[..serializer.Serialize(value, written, writing.Session)]);

            using var reading = tables.Lend()!;
            Assert.Equal(expected, serializer.SerializeToArray(serializer.Deserialize(expected, reading.Session)));
            Assert.NotEmpty(reading.Objects);
        });
    }

    [Fact]
    public void A_missing_part_gives_no_session_and_one_warning() =>
        Assert.All(InternalPartsTests.PartsOf(typeof(ReferenceTables)), part =>
        {
            var missing = new MissingPart(part.Name);
            Assert.Null(Create(missing).Lend());
            missing.AssertWarned();
        });

    private ReferenceTables Create(MissingPart missing) =>
        new(_services.GetRequiredService<SerializerSessionPool>(), missing.Parts);
}
