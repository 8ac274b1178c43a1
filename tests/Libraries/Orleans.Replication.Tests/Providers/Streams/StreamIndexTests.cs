using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;

namespace Orleans.Replication.Tests.Providers.Streams;

public sealed class StreamIndexTests
{
    [Fact]
    public void A_search_passes_the_parts_of_other_streams_and_stops_at_an_unknown_one()
    {
        var index = new StreamIndex();
        for (var offset = 100; offset < 1000; offset++)
            index.Add(offset, offset + 1, offset == 501 ? [1, 2] : [2], 16 << 10);

        Assert.Equal((0, 1 << 20), (index.FindStart(1, 0), index.FindBytes(1, 0, 1 << 20)));
        Assert.Equal((500, 64 << 10), (index.FindStart(1, 100), index.FindBytes(1, 500, 1 << 20)));
        Assert.Equal(1000, index.FindStart(1, 504));
        Assert.Equal((100, 1 << 20), (index.FindStart(2, 100), index.FindBytes(2, 100, 1 << 20)));
    }

    [Fact]
    public void A_search_passes_no_event_in_whatever_order_a_log_with_gaps_is_read()
    {
        for (var seed = 0; seed < 200; seed++)
        {
            var (dice, index) = (new Random(seed), new StreamIndex());
            var items = Enumerable.Range(0, 300).Where(_ => dice.Next(3) == 0).Select(at => (At: at, Hash: dice.Next(20))).ToList();
            for (var step = 0; step < 50; step++)
            {
                var from = dice.Next(300);
                foreach (var item in items.FindAll(item => item.At >= from).Take(dice.Next(20)))
                {
                    index.Add(from, item.At + 1, [item.Hash], dice.Next(40 << 10));
                    from = item.At + 1;
                }

                index.Trim(dice.Next(30));
                var (hash, start) = (dice.Next(20), dice.Next(300));
                var found = index.FindStart(hash, start);
                Assert.DoesNotContain(items, item => item.Hash == hash && item.At >= start && item.At < found);
            }
        }
    }
}
