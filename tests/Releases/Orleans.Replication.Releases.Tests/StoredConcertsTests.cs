using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Opens the data that <see cref="Concerts"/> describes. As for <see cref="StoredDataTests"/>, a failure means that users
/// would lose data.
/// </summary>
[Trait("Takes", "medium")]
public sealed class StoredConcertsTests
{
    public static TheoryData<string> Releases =>
        [.. ReleaseData.Formats.Where(release => release.Value >= 7).Select(release => release.Key)];

    private static IEnumerable<int> Rounds => Enumerable.Range(0, Concerts.Rounds);

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task A_batched_state_has_each_operation_once_and_keeps_its_version(string release)
    {
        using var stored = new ReleaseData(release);
        await using var silo = await StartAsync(stored);
        var sold = Rounds.SelectMany(Concerts.SeatsOf).ToDictionary(seat => seat, Concerts.BuyerOf);
        var version = FactsOf(stored).HallVersion;

        var hall = await silo.Hall.Read();
        Assert.Equal(sold, hall.Buyers);
        Assert.Equal(sold.Count, hall.Attempts);
        Assert.Equal(version, await silo.Hall.Version());

        // Only the seats of the next round are free.
        var bought = await silo.Hall.Buy([.. sold.Keys, .. Concerts.SeatsOf(Concerts.Rounds)]);
        Assert.Equal(Concerts.SeatsPerRound, bought);
        Assert.True(await silo.Hall.Version() > version);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Grains_of_a_killed_silo_get_new_entries_in_the_directory_and_higher_tokens(string release)
    {
        using var stored = new ReleaseData(release);
        await using var silo = await StartAsync(stored);
        var address = silo.Services.GetRequiredService<ILocalSiloDetails>().SiloAddress;
        var tokens = FactsOf(stored).Tokens;
        Assert.NotEmpty(tokens);

        foreach (var (key, earlier) in tokens)
        {
            var token = await silo.Booking(key).Token();
            Assert.True(token > earlier, $"Booking {key} had the token {earlier}, and now has {token}.");
            var entry = await silo.Directory.Lookup(silo.Booking(key).GetGrainId());
            Assert.Equal(address, entry?.SiloAddress);
        }

        // The new entries alone would not show that this build finds and decodes a stored one.
        var foreign = await silo.Directory.Lookup(Concerts.ForeignEntry.GrainId);
        Assert.Equal(Concerts.ForeignEntry.SiloAddress, foreign?.SiloAddress);
        Assert.Equal(Concerts.ForeignEntry.ActivationId, foreign?.ActivationId);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Binary_states_keep_their_shared_objects_when_they_are_read_and_saved(string release)
    {
        using var stored = new ReleaseData(release);
        await using var silo = await StartAsync(stored);

        foreach (var key in Rounds.SelectMany(Concerts.BookingsOf))
        {
            var grain = silo.Booking(key);
            Assert.All(await grain.ReadBoth(), booking => AssertBooking(booking, key, payerName: $"payer of {key}"));
            await grain.RenamePayer("renamed");
            Assert.All(await grain.ReadBoth(), booking => AssertBooking(booking, key, payerName: "renamed"));
        }
    }

    private static Task<ConcertsSilo> StartAsync(ReleaseData stored) =>
        ConcertsSilo.StartAsync(stored[Concerts.DataFolder], FreePorts.Take(ConcertsSilo.PortCount));

    private static ConcertFacts FactsOf(ReleaseData stored) =>
        JsonSerializer.Deserialize<ConcertFacts>(File.ReadAllText(stored[Concerts.FactsFile]))!;

    private static void AssertBooking(Booking booking, string key, string payerName)
    {
        string[] names = [$"friend of {key}", payerName, $"payer of {key}", $"friend of {key}"];
        Assert.Equal(names, booking.Guests.Select(guest => guest.Name));
        Assert.Equal($"payer of {key}", booking.Contact);

        var friend = booking.Guests[0];
        var payer = booking.Guests[1];
        Assert.Same(payer, booking.Payer);
        Assert.Same(payer, friend.InvitedBy);
        Assert.Same(payer, booking.BySeat[8]);
        Assert.NotSame(payer, booking.Guests[2]);
        Assert.Same(friend, booking.Guests[3]);
        Assert.Same(friend, booking.BySeat[7]);
        Assert.Same(booking.Guests, booking.Admitted);
        Assert.Same(booking, payer.Booking);
    }
}
