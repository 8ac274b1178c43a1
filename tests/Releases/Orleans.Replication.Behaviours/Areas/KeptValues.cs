using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>One build stores a phone number with each booking. An earlier build, which lacks it, changes and saves the bookings.</summary>
public static class KeptValues
{
    [Behaviour]
    public static async Task AfterAnEdit(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.AddRaftGrainStorage("bookings", options => options.UseBinarySerializer = true));
        var storage = cluster.Silos[0].GetRequiredKeyedService<IGrainStorage>("bookings");

        await NoteAsync("in place", all => all[7].Guest = "anna");
        await NoteAsync("a copy with more seats", all => all[7] = all[7] with { Seats = 3 });
        await NoteAsync("a copy by hand", all => all[7] = new() { Guest = "ann", Seats = 3 });
        await NoteAsync("a move", all => (all[7], all[8]) = (all[8], all[7]));
        await NoteAsync("a removal and another booking", all =>
        {
            all.Remove(7);
            all.Add(9, new() { Guest = "cy", Seats = 1 });
        });
        await NoteAsync("another guest in the room", all => all[7] = new() { Guest = "cy", Seats = 1 });
        await NoteAsync("a copy with another name", all => all[7] = all[7] with { Guest = "anna" });

        Task NoteAsync(string name, Action<Dictionary<int, Booking>> edit) => facts.Try(name, async () =>
        {
            var grain = GrainId.Create("hotel", name);
            var later = new GrainState<Dictionary<int, BookingWithPhone>>(new()
            {
                [7] = new() { Guest = "ann", Seats = 2, Phone = 555 },
                [8] = new() { Guest = "bob", Seats = 4, Phone = 666 },
            });
            await storage.WriteStateAsync("state", grain, later);
            var earlier = new GrainState<Dictionary<int, Booking>>([]);
            await storage.ReadStateAsync("state", grain, earlier);
            edit(earlier.State!);
            await storage.WriteStateAsync("state", grain, earlier);
            await storage.ReadStateAsync("state", grain, later);
            return string.Join(", ", later.State!.Values.Select(booking => $"{booking.Guest} {booking.Phone}").Order(StringComparer.Ordinal));
        });
    }

    [GenerateSerializer]
    public sealed record Booking
    {
        [Id(0)] public string Guest { get; set; } = "";

        [Id(1)] public int Seats { get; set; }
    }

    [GenerateSerializer]
    public sealed record BookingWithPhone
    {
        [Id(0)] public string Guest { get; set; } = "";

        [Id(1)] public int Seats { get; set; }

        [Id(2)] public int Phone { get; set; }
    }
}
