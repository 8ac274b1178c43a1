using System.CommandLine;
using System.Text.Json;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Benchmarks.States;

/// <summary><c>checks</c>: the time to encode and check an order, and the size of its record. No silo starts.</summary>
internal sealed class ChecksCommand : Command
{
    private const int Rounds = 9;

    public ChecksCommand() : base("checks", "Measures the check of a write, with a proof and with a comparison.") => SetAction(Run);

    private static void Run(ParseResult arguments)
    {
        using var host = Host.CreateEmptyApplicationBuilder(null).UseOrleans(silo => silo
            .UseLocalhostClustering()
            .AddRaftReplication(options => options.DataDirectory = Path.GetTempPath())
            .AddRaftGrainStorage("json")
            .AddRaftGrainStorage("text-json", options => options.GrainStorageSerializer =
                new SystemTextJsonGrainStorageSerializer(
                    Microsoft.Extensions.Options.Options.Create(new SystemTextJsonGrainStorageSerializerOptions())))
            .AddRaftGrainStorage("binary", options => options.UseBinarySerializer = true)).Build();
        var orders = (
            from format in (string[])["json", "text-json", "binary"]
            from lines in (int[])[20, 300]
            let values = ProviderValues.Of(host.Services, DataNames.Storage, format)
            let order = new Order { Changed = DateTime.UtcNow, Lines = [.. Enumerable.Range(0, lines).Select(CreateLine)] }
            select (Format: format, Values: values, Order: order)).ToList();
        var rows = orders.ConvertAll(one => new
        {
            format = one.Format,
            lines = one.Order.Lines.Count,
            bytes = Write(one.Values, one.Order).Length,
            microseconds = Measure(one.Values, one.Order),
        });
        Console.WriteLine(JsonSerializer.Serialize(new { rows }));
    }

    private static OrderLine CreateLine(int number) => new(Guid.NewGuid(), $"Article {number}", number % 3, number / 4m, DateTime.UtcNow);

    private static ReadOnlyMemory<byte> Write<T>(ProviderValues values, T value) =>
        values.WriteAsync(value, "The order", header: default, state: default, CancellationToken.None).AsTask().Result;

    /// <summary>Returns the median times of alternating rounds. The first half of the rounds warms up.</summary>
    private static object Measure(ProviderValues values, Order order)
    {
        var queued = new QueuedOrder(order, new(["paid"]));
        List<(TimeSpan Proven, TimeSpan Compared)> rounds = [];
        while (rounds.Count < 2 * Rounds)
            rounds.Add((JsonCommand.TimeOf(() => Write(values, order)), JsonCommand.TimeOf(() => Write(values, queued))));
        return new
        {
            proven = Math.Round(rounds.Skip(Rounds).Select(round => round.Proven.TotalMicroseconds).Median(), 1),
            compared = Math.Round(rounds.Skip(Rounds).Select(round => round.Compared.TotalMicroseconds).Median(), 1),
        };
    }

    /// <summary>No proof covers a queue, so each write of this class is decoded and compared.</summary>
    [GenerateSerializer]
    internal sealed record QueuedOrder(Order Order, Queue<string> Steps);
}
