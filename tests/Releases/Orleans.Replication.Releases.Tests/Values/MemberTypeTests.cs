using System.Collections.Immutable;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Releases.Tests.Values;

/// <summary>After a member has got another type, a read gives the same value or an error, which reaches the caller.</summary>
[Trait("Takes", "long"), Collection(nameof(ValuesSilo))]
public sealed class MemberTypeTests(ValuesSilo shared)
{
    private readonly DataSilo _silo = shared.Silo;

    [Fact]
    public void A_read_that_would_give_another_value_is_refused()
    {
        Refused<int, decimal>(100);
        Refused<int, decimal>(5_000_000);
        Refused<int?, uint?>(100);
        Refused<byte, int>(100);
        Refused<bool, int>(true);
        Refused<double, long>(1.5);
        Refused<Guid, string>(Guid.AllBitsSet);
        Refused<decimal, string>(1);
        Refused<object, double>(5_000_000);
        Refused<List<int>, double[]>([0, 1]);
        Refused<HashSet<int>, HashSet<uint>>([1]);
        Refused<Dictionary<string, int>, Dictionary<string, float>>(new() { ["a"] = 0, ["b"] = 1 });
        Refused<ImmutableDictionary<int, int>, ImmutableDictionary<uint, int>>(ImmutableDictionary<int, int>.Empty.Add(1, 0));
        Refused<(string, int), (string, double)>(("a", 1));
        Refused<Derived<int>, Derived<decimal>>(new("a", 1));

        void Refused<TOld, TNew>(TOld value) => Assert.Contains(
            "The member 'Price", Assert.Throws<UnreadableStateException>(() => Change<TOld, TNew>(value)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_read_that_gives_the_same_value_works()
    {
        Assert.Equal(-100, Change<int, long>(-100));
        Assert.Equal(1.5m, Change<float, decimal?>(1.5f));
        Assert.Equal(1.5, Change<Half, double>((Half)1.5));
        Assert.Equal(DayOfWeek.Monday, Change<int, DayOfWeek>(1));
        Assert.Equal(0, Change<int, decimal>(0));
        Assert.Null(Change<int?, decimal?>(null));
        Assert.Empty(Change<List<int>, List<decimal>>([])!);
        Assert.Equal(2, Change<Dictionary<int, int>, Dictionary<int, double>>(new() { [1] = 0, [2] = 0 })!.Count);
    }

    [Fact]
    public void The_members_of_a_subclass_are_recorded()
    {
        var record = Write<List<Payment>>([new Derived<double>("a", 1.5), new CardPayment(0), new CardPayment(5)]);
        Assert.EndsWith("\xFF{1:?}{||sf|}{||i|}", Encoding.Latin1.GetString(record), StringComparison.Ordinal);
        Assert.Equal(new CardPayment(5), Read<List<Payment>>(record)[2]);

        record[^3] = (byte)WireKind.Unsigned;

        Assert.Contains("'Amount'", Assert.Throws<UnreadableStateException>(() => Read<List<Payment>>(record)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Records_are_read_by_earlier_releases_and_from_them()
    {
        var (serializer, value) = (_silo.Get<Serializer>(), new Derived<Dictionary<int, double>>("a", new() { [1] = 1.5, [2] = 3 }));
        byte[] Former<T>(T state) => [FieldWriter.Format, .. serializer.SerializeToArray(state)];

        Assert.Equal(value.Price, serializer.Deserialize<Derived<Dictionary<int, double>>>(Write(value)[1..])!.Price);
        Assert.Equal(value.Price, Read<Derived<Dictionary<int, double>>>(Former(value)).Price);
        Assert.Throws<UnreadableStateException>(() => Read<Derived<decimal>>(Former(new Derived<int>("a", 100))));
    }

    [Fact]
    public async Task Collections_binary_storage_and_imports_refuse_it_too()
    {
        var (grain, group) = (_silo.Grains.GetGrain<IShapeGrain<Holder<int>>>("priced"), _silo.Get<IReplicationGroup>());
        await grain.Write(new() { Price = 100 });
        var (id, lines) = (grain.GetGrainId(), await _silo.LinesAsync("priced"));
        lines.ForEach(line => line["grain"] = _silo.Grains.GetGrain<IShapeGrain<Holder<uint>>>("priced").GetGrainId().ToString());

        await Assert.ThrowsAnyAsync<ReplicationException>(
            async () => await group.GetState(new StateReference<Holder<uint>>(id, "state")).ReadAsync());
        await Assert.ThrowsAnyAsync<ReplicationException>(async () => await group
            .GetDictionary(new DictionaryReference<(string, Descending<int>), Holder<uint>>(id, "items")).TryGetValueAsync(("ä", new(7))));
        await Assert.ThrowsAsync<UnreadableRecordException>(
            () => _silo.Get<IGrainStorage>("binary").ReadStateAsync("binary", id, new GrainState<Holder<uint>>(new())));
        await _silo.FailAsync(2, "another value", "import", _silo.Save(lines.Select(line => line.ToJsonString())));
    }

    [Fact]
    public async Task An_export_has_no_notes_of_member_names()
    {
        var grain = _silo.Grains.GetGrain<IShapeGrain<Holder<int>>>("noted");
        await grain.Write(new() { Price = 100 });
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (await _silo.Get<IShapeNameStore>().ReadAsync(grain.GetGrainId().Type.ToString()!, "state") is [])
            await Task.Delay(10, limit.Token);

        var start = File.ReadLines(await _silo.ExportAsync("noted")).First();

        Assert.Contains("\"classes\"", start, StringComparison.Ordinal);
        Assert.DoesNotContain("?members", start, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Exceptions_reach_another_process_with_their_types()
    {
        var grain = _silo.Grains.GetGrain<IBillGrain>("unreadable");
        await _silo.Get<IGrainStorage>("plain").WriteStateAsync("json", grain.GetGrainId(), new GrainState<List<int>>([1]));
        var unreadable = await Assert.ThrowsAsync<UnreadableRecordException>(() => grain.Read("json"));
        await using var client = new ServiceCollection().AddSerializer().BuildServiceProvider();
        T Send<T>(T error) where T : Exception => Assert.IsType<T>(
            client.GetRequiredService<Serializer>().Deserialize<Exception>(_silo.Get<Serializer>().SerializeToArray<Exception>(error)));

        Assert.Equal((unreadable.ETag, unreadable.Message), (Send(unreadable).ETag, Send(unreadable).Message));
        var failed = Send(new RaftGrainStorageException("a", new IOException("b", new UnreadableStateException("c"))));
        Assert.EndsWith("UnreadableStateException: c", failed.GetBaseException().Message, StringComparison.Ordinal);
        var refused = Send(new MembershipChangeException(MembershipChangeRefusal.Lagging, "a", 7));
        Assert.Equal((MembershipChangeRefusal.Lagging, 7), (refused.Reason, refused.Lag));
    }

    private TNew? Change<TOld, TNew>(TOld value) => Read<Holder<TNew>>(Write(new Holder<TOld> { Price = value })).Price;

    private T Read<T>(byte[] record) => _silo.Get<StateSerializer<T>>().Deserialize(new(record));

    private byte[] Write<T>(T value)
    {
        var record = new FieldWriter();
        _silo.Get<StateSerializer<T>>().Serialize(value, record, default);
        return record.ToArray();
    }
}
