using System.Buffers;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tables;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Cloning;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.WireProtocol;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>The reader lacks a member, and later members share objects with that one.</summary>
public sealed class BinaryDecoderTests
{
    private static readonly ServiceProvider Services = new ServiceCollection().AddSerializer()
        .AddSingleton<OperationRunner>().AddSingleton(typeof(StateSerializer<>)).BuildServiceProvider();

    private static Serializer Serializer => Services.GetRequiredService<Serializer>();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_provider_reads_a_text_that_a_removed_member_had_first(bool usesStreams)
    {
        var values = new ProviderValues(new OrleansGrainStorageSerializer(Serializer), usesStreams: usesStreams);

        var small = await values.ReadAsync<After<string>>(values.BytesOf(new Before<string, string>("", "")));
        var large = await values.ReadAsync<After<List<Bid>>>(values.BytesOf(Auction(100)));

        Assert.Equal("", small!.Kept);
        AssertBids(100, large!.Kept);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(70)]
    [InlineData(100_000)]
    [Trait("Takes", "medium")]
    public void A_state_of_any_size_is_read(int bids) => AssertBids(bids, Edit(Auction(bids)));

    [Fact]
    public void A_shared_object_may_share_a_text_with_another_skipped_field()
    {
        var bid = new Bid { Currency = "EUR" };
        Assert.Equal("EUR", Edit(new Before<(string, Bid), Bid>(("EUR", bid), bid)).Currency);
    }

    [Fact]
    public void Members_that_shared_an_object_still_share_it()
    {
        List<Bid> bids = [new(), new()];
        var (best, all) = Edit(new Before<List<Bid>, (Bid, List<Bid>)>(bids, (bids[1], bids)));
        Assert.Same(best, all[1]);
    }

    [Fact]
    public void Later_objects_keep_their_classes()
    {
        List<Bid> first = [new SealedBid()];
        var (_, later) = Edit(new Before<List<Bid>, (List<Bid>, List<Bid>)>(first, (first, [new OpenBid(), new OpenBid()])));
        Assert.All(later, bid => Assert.IsType<OpenBid>(bid));
    }

    [Fact]
    public void An_object_is_created_once_for_all_references_of_skipped_and_kept_members()
    {
        var bids = Auction(20_000).Kept;
        var lists = Enumerable.Repeat(bids, 20_000).ToList();

        var read = Edit(new Before<List<List<Bid>>, List<List<Bid>>>(lists, [.. lists]));

        AssertBids(20_000, Assert.Single(read.Distinct()));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public void A_chain_that_is_too_long_for_the_stack_is_refused()
    {
        var bids = Auction(200_000).Kept;
        for (var i = 1; i < bids.Count; i++)
            bids[i].Outbids = bids[i - 1];

        var error = Assert.Throws<UnreadableStateException>(() => Edit(new Before<List<Bid>, Bid>(bids, bids[^1])));

        Assert.IsType<InsufficientExecutionStackException>(error.InnerException);
    }

    [Fact]
    public void A_class_that_Orleans_refuses_matters_only_in_a_member_that_is_read()
    {
        var skipped = Rename(Write(new Before<Bid, int>(new SealedBid(), 5)), nameof(SealedBid), nameof(Forbidden));
        var kept = Rename(Write(new Before<int, Bid>(5, new SealedBid())), nameof(SealedBid), nameof(Forbidden));

        Assert.Equal(5, Read<After<int>>(skipped).Kept);
        var error = Assert.Throws<UnreadableStateException>(() => Read<After<Bid>>(kept));
        Assert.Contains("is not allowed", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void An_object_of_a_skipped_member_is_refused_if_it_would_be_misread()
    {
        HashSet<int> articles = [101, 102];
        var record = Write(new Before<HashSet<int>, HashSet<int>>(articles, articles));

        var error = Assert.Throws<UnreadableStateException>(() => Read<After<Dictionary<int, int>>>(record));

        Assert.Contains("The member 'Kept' has become", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_value_is_read_once_if_no_skipped_member_is_shared()
    {
        var record = Write(new Before<string, (string, string, Counted)>("gone", ("twice", "twice", new())));
        var before = Counted.Instances;

        Read<After<(string, string, Counted)>>(record);

        Assert.Equal(before + 1, Counted.Instances);
    }

    [Fact]
    public void A_codec_may_look_ahead()
    {
        var record = Write(new After<(Picture, string, Counted)>((Picture.Sample(), "title", new())));
        var before = Counted.Instances;

        var (picture, title, _) = Read<After<(Picture, string, Counted)>>(record).Kept;

        Assert.Equal(Picture.Sample().Bytes, picture.Bytes);
        Assert.Equal("title", title);
        Assert.Equal(before + 1, Counted.Instances);
    }

    [Fact]
    public void A_codec_may_look_ahead_after_a_skipped_member()
    {
        List<Bid> gone = [new SealedBid(), .. Auction(100).Gone];
        Assert.Equal(Picture.Sample().Bytes, Edit(new Before<List<Bid>, Picture>(gone, Picture.Sample())).Bytes);
    }

    [Fact]
    public void A_codec_may_look_ahead_beside_a_text_that_a_removed_member_had_first()
    {
        var (picture, title) = Edit(new Before<string, (Picture, string)>("title", (Picture.Sample(), "title")));

        Assert.Equal(Picture.Sample().Bytes, picture.Bytes);
        Assert.Equal("title", title);
    }

    [Fact]
    public void A_codec_that_looks_ahead_is_refused_if_later_objects_could_get_wrong_classes()
    {
        List<Bid> first = [new SealedBid()];
        var value = new Before<List<Bid>, (List<Bid>, Picture, List<Bid>)>(
            first, (first, Picture.Sample(), [new OpenBid(), new OpenBid()]));

        var error = Assert.Throws<UnreadableStateException>(() => Edit(value));

        Assert.Contains("ForkFrom", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void An_event_is_read()
    {
        var encoded = EventBatch.Encode(StreamId.Create("auctions", "1"), [Sent(100)], context: null, Serializer);
        var batch = EventBatch.Decode(0, Rename(encoded, "sent-before", "sent-latest"), Serializer);
        AssertBids(100, Assert.Single(batch.GetEvents<SentAfter>()).Item1.Kept);
    }

    [Fact]
    public void Chosen_events_of_a_batch_are_read()
    {
        var bytes = Serializer.SerializeToArray<List<object>>(["first", Sent(100), 5]);
        var list = new EventList(Rename(bytes, "sent-before", "sent-latest"), Serializer);

        var events = list.Read([1, 2], new HashSet<string>());

        AssertBids(100, Assert.IsType<SentAfter>(events[0]).Kept);
        Assert.Equal(5, events[1]);
    }

    [Fact]
    public void An_operation_and_its_result_are_read()
    {
        var runner = Services.GetRequiredService<OperationRunner>();
        var sent = Rename(Serializer.SerializeToArray<object>(Sent(100)), "sent-before", "sent-latest");

        var (operation, _) = runner.Read(sent, key: default);
        var result = runner.Sender.Read<After<List<Bid>>>(operation, Serializer.SerializeToArray(Auction(100)));

        AssertBids(100, Assert.IsType<SentAfter>(operation).Kept);
        AssertBids(100, result.Kept);
    }

    private static Before<List<Bid>, List<Bid>> Auction(int count)
    {
        List<Bid> bids = [.. Enumerable.Range(0, count).Select(sum => new Bid { Currency = "EUR", Sum = sum })];
        return new(bids, [.. bids]);
    }

    private static SentBefore Sent(int count)
    {
        var auction = Auction(count);
        return new(auction.Gone, auction.Kept);
    }

    private static void AssertBids(int count, List<Bid> bids) =>
        Assert.Equal(Enumerable.Range(0, count).Select(sum => ("EUR", sum)), bids.Select(bid => (bid.Currency, bid.Sum)));

    private static TKept Edit<TGone, TKept>(Before<TGone, TKept> value) => Read<After<TKept>>(Write(value)).Kept;

    private static byte[] Rename(byte[] bytes, string from, string to)
    {
        var text = Encoding.Latin1.GetString(bytes);
        Assert.Contains(from, text, StringComparison.Ordinal);
        return Encoding.Latin1.GetBytes(text.Replace(from, to, StringComparison.Ordinal));
    }

    private static byte[] Write<T>(T value)
    {
        using var record = new FieldWriter();
        Services.GetRequiredService<StateSerializer<T>>().Serialize(value, record, key: default);
        return record.WrittenMemory.ToArray();
    }

    private static T Read<T>(byte[] record) => Services.GetRequiredService<StateSerializer<T>>().Deserialize(new(record));

    [GenerateSerializer]
    public sealed record Before<TGone, TKept>([property: Id(0)] TGone Gone, [property: Id(1)] TKept Kept);

    [GenerateSerializer]
    public sealed record After<TKept>([property: Id(1)] TKept Kept);

    [GenerateSerializer]
    public class Bid
    {
        [Id(0)] public string Currency { get; set; } = "";
        [Id(1)] public int Sum { get; set; }
        [Id(2)] public Bid? Outbids { get; set; }
    }

    [GenerateSerializer]
    public sealed class SealedBid : Bid;

    [GenerateSerializer]
    public sealed class OpenBid : Bid;

    internal sealed record Picture(byte[] Bytes)
    {
        public static Picture Sample() => new([.. Enumerable.Range(0, 256).Select(i => (byte)i)]);
    }

    [RegisterSerializer, RegisterCopier]
    internal sealed class PictureCodec : IFieldCodec<Picture>, IDeepCopier<Picture>
    {
        public void WriteField<TOutput>(ref Writer<TOutput> writer, uint fieldIdDelta, Type? expectedType, Picture? value)
            where TOutput : IBufferWriter<byte>
        {
            if (ReferenceCodec.TryWriteReferenceField(ref writer, fieldIdDelta, expectedType, value))
                return;
            writer.WriteFieldHeader(fieldIdDelta, expectedType, typeof(Picture), WireType.LengthPrefixed);
            writer.WriteVarUInt32((uint)value!.Bytes.Length);
            writer.Write(value.Bytes);
        }

        public Picture ReadValue<TInput>(ref Reader<TInput> reader, Field field)
        {
            if (field.WireType == WireType.Reference)
                return ReferenceCodec.ReadReference<Picture, TInput>(ref reader, field)!;
            var length = reader.ReadVarUInt32();
            reader.ForkFrom(reader.Position, out var ahead);
            Assert.Equal(0, ahead.ReadByte());
            var picture = new Picture(reader.ReadBytes(length));
            ReferenceCodec.RecordObject(reader.Session, picture);
            return picture;
        }

        public Picture DeepCopy(Picture? input, CopyContext context) => input!;
    }

    /// <summary>Orleans does not allow a class without a serializer.</summary>
    public sealed class Forbidden;

    [GenerateSerializer]
    public sealed class Counted
    {
        public Counted() => Instances++;

        public static int Instances { get; private set; }
    }

    /// <summary>An event or an operation names its class, so the tests replace one of these aliases with the other.</summary>
    [GenerateSerializer, Alias("sent-before")]
    public sealed record SentBefore([property: Id(0)] List<Bid> Gone, [property: Id(1)] List<Bid> Kept);

    [GenerateSerializer, Alias("sent-latest")]
    public sealed record SentAfter([property: Id(1)] List<Bid> Kept);
}
