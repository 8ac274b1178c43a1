using System.Globalization;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Journaling;
using Orleans.Replication.Raft;
using Orleans.Replication.Recipes;
using Orleans.Storage;

namespace Orleans.Replication.Releases;

/// <summary>A record as the public API returns it.</summary>
/// <param name="Value">The content, as text.</param>
/// <param name="Version">The etag, version or fencing token; 0 if the API has none.</param>
[GenerateSerializer, Alias("stored")]
public sealed record Stored([property: Id(0)] string Value, [property: Id(1)] long Version = 0)
{
    public static Stored Of(string value, string? etag) => new(value, etag is null ? 0 : long.Parse(etag, CultureInfo.InvariantCulture));
}

/// <summary>
/// The records of every provider and recipe. Each round changes each record, with the stored etag as the condition where the
/// API has one. New records may be added here: the tests compare only those that a release has written.
/// </summary>
internal sealed class Records(Silos silos)
{
    /// <summary>The start of the names of records that describe the running cluster. A restore leaves them out.</summary>
    public const string OfCluster = "cluster/";

    /// <summary>The start of the names of records that no round changes.</summary>
    public const string Constant = "constant/";

    /// <summary>The name of a transactional state. From format 4, each load raises its etag.</summary>
    public const string Fenced = "transactions/undecided";

    public static readonly DateTime Future = new(2200, 1, 2, 3, 4, 5, DateTimeKind.Utc);
    public static readonly Stored Missing = new("missing");

    private const string FileName = "expected.json";
    private static readonly TimeSpan Lease = TimeSpan.FromDays(1);
    private static readonly Guid SomeGuid = new("00112233-4455-6677-8899-aabbccddeeff");
    private static readonly JsonSerializerOptions Indented = new() { WriteIndented = true };

    /// <summary>A grain for each kind of key. The lengths of the long ones need more than one byte.</summary>
    private static readonly Dictionary<string, GrainId> Ids = new()
    {
        ["string"] = GrainId.Create("note", "plain"),
        ["unicode"] = GrainId.Create("note", "ключ/鍵\0{x}"),
        ["long-key"] = GrainId.Create("note", new string('k', 300)),
        ["long-type"] = GrainId.Create(new string('t', 130), "plain"),
        ["integer"] = GrainId.Create(GrainType.Create("note"), GrainIdKeyExtensions.CreateIntegerKey(-42)),
        ["integer-compound"] = GrainId.Create(GrainType.Create("note"), GrainIdKeyExtensions.CreateIntegerKey(42, "extension")),
        ["guid"] = GrainId.Create(GrainType.Create("note"), GrainIdKeyExtensions.CreateGuidKey(SomeGuid)),
        ["guid-compound"] = GrainId.Create(GrainType.Create("note"), GrainIdKeyExtensions.CreateGuidKey(SomeGuid, "extension")),
    };

    private sealed record Item(string Name, Func<Task<Stored>> Read, Func<int, Task> Write);

    /// <summary>True in the writer. It leaves events undelivered and a row unread, and returns what they must become.</summary>
    public static bool IsWriter { get; set; }

    private IGrainFactory Grains => Get<IGrainFactory>();

    public static Task WriteAsync(Silos silos, int round, ICollection<string>? only = null) =>
        Task.WhenAll(Choose(silos, only).Select(item => item.Write(round)));

    public static async Task<SortedDictionary<string, Stored>> ReadAsync(Silos silos, ICollection<string>? only = null)
    {
        var found = await Task.WhenAll(Choose(silos, only).Select(async item => (item.Name, await item.Read())));
        return new(found.ToDictionary(), StringComparer.Ordinal);
    }

    public static void Save(SortedDictionary<string, Stored> records, string folder) =>
        File.WriteAllText(Path.Combine(folder, FileName), JsonSerializer.Serialize(records, Indented));

    public static Dictionary<string, Stored> Load(string folder) =>
        JsonSerializer.Deserialize<Dictionary<string, Stored>>(File.ReadAllText(Path.Combine(folder, FileName)))!;

    private static IEnumerable<Item> Choose(Silos silos, ICollection<string>? only) =>
        new Records(silos).All().Where(item => only?.Contains(item.Name) ?? true);

    private static string Json<T>(T value) => JsonSerializer.Serialize(value);

    private static string TextOf(int round) => $"<{round}>";

    private static void Require(bool isWritten)
    {
        if (!isWritten)
            throw new InvalidOperationException("A write with the stored version as its condition was refused.");
    }

    private T Get<T>() where T : notnull => silos.Services.GetRequiredService<T>();

    private T Get<T>(string name) where T : notnull => silos.Services.GetRequiredKeyedService<T>(name);

    private IEnumerable<Item> All()
    {
        foreach (var (kind, grain) in Ids)
        {
            yield return State($"states/{kind}", "default", grain);
            yield return Storage($"storage/{kind}", "plain", grain, clears: false);
            yield return Reminder($"reminders/{kind}", grain);
            if (!silos.HasShards)
                continue;
            yield return State($"shards/states/{kind}", Silos.Set, grain);
            yield return Storage($"shards/storage/{kind}", Silos.Set, grain, clears: false);
        }

        yield return State("other/state", Silos.Other, Ids["string"]);
        yield return Storage("other/storage", Silos.Other, Ids["string"], clears: false);
        yield return Storage("storage/cleared", "plain", GrainId.Create("note", "cleared"), clears: true);
        yield return Storage(Constant + "deleted", Silos.Other, GrainId.Create("note", "deleted"), clears: true);
        yield return Note("journal", Grains.GetGrain<IEventsGrain>("events"));
        yield return Note("durable-grain", Grains.GetGrain<IDurableNoteGrain>("durable"));
        yield return Note(Fenced, Grains.GetGrain<IUndecidedGrain>("undecided"));
        Item[] others = [LargeState(), Transaction(), JournalProperties(), Own(), Consensus(), Positions(), Directory(), Membership()];
        foreach (var item in others.Concat(Leases()).Concat(Recipes()))
            yield return item;
#if !FORMAT_1 && !FORMAT_2
        foreach (var item in silos.Format >= 3 ? OfFormat3() : [])
            yield return item;
#endif
    }

#if !FORMAT_1 && !FORMAT_2
    private IEnumerable<Item> OfFormat3()
    {
        yield return Note("collections", Grains.GetGrain<ICollectionsGrain>("collections"));
        yield return Note("leased", Grains.GetGrain<ILeasedGrain>("leased"));
        foreach (var key in Ids.Keys)
        {
            yield return Note($"moved/{key}", Grains.GetGrain<IMovedGrain>(key));
            yield return Note($"moving/{key}", Grains.GetGrain<IMovingGrain>(key));
        }

        yield return Note("adopted/copied", Grains.GetGrain<IAdoptedGrain>(AdoptedGrain.CopiedKey));
        var waiting = Grains.GetGrain<IAdoptedGrain>(AdoptedGrain.WaitingKey);
        yield return new(
            "adopted/waiting",
            async () => new(IsWriter ? AdoptedGrain.FirstText : (await waiting.Read()).Value),
            round => IsWriter ? Task.CompletedTask : waiting.Add(TextOf(round)));

        var inbox = Grains.GetGrain<IInboxGrain>("inbox");
        yield return new("stream", IsWriter ? inbox.Read : AwaitEventsAsync, round => inbox.Add(TextOf(round)));

        async Task<Stored> AwaitEventsAsync()
        {
            var (sent, waited) = ((await inbox.Read()).Value, System.Diagnostics.Stopwatch.StartNew());
            while (await inbox.Received() != sent && waited.Elapsed < TimeSpan.FromMinutes(2))
                await Task.Delay(50);
            return new(await inbox.Received());
        }
    }
#endif

    private static Item Note(string name, INoteGrain grain) => new(name, grain.Read, round => grain.Add(TextOf(round)));

    private Item State(string name, string group, GrainId grain)
    {
        var state = Get<IReplicationGroup>(group).GetState(new StateReference<Note>(grain, "заметка", group));
        return new(
            name,
            async () => await state.ReadVersionedAsync() is { Exists: true } found ? new(found.Value.Text, found.Version) : Missing,
            async round =>
            {
                var found = await state.ReadVersionedAsync();
                await state.WriteAsync(new Note { Text = found.Value.Text + TextOf(round) }, found.Version);
            });
    }

    /// <summary>A state above 16 KiB that operations change. It is also read through the history of the group.</summary>
    private Item LargeState()
    {
        var state = Get<IReplicationGroup>().GetState(new StateReference<Book>(Ids["string"], "book"));
        return new(
            "states/large",
            async () =>
            {
                var found = await state.ReadVersionedAsync();
                if (!found.Exists)
                    return Missing;
                var past = await state.ReadAtAsync(found.Version);
                var hash = Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(found.Value.Text)));
                return new($"{hash}, in the history {past.Value.Text.Length} characters at {past.Version}", found.Version);
            },
            async round =>
            {
                await state.ApplyAsync(new AddPage(round == 0 ? new string('p', 20_000) : "page"));
                await state.ApplyAsync(new AddPage(TextOf(round)));
            });
    }

    private Item Storage(string name, string provider, GrainId grain, bool clears)
    {
        var storage = Get<IGrainStorage>(provider);
        return new(
            name,
            async () =>
            {
                var state = await LoadAsync();
                return Stored.Of(state.RecordExists ? state.State!.Text : "no state", state.ETag);
            },
            async round =>
            {
                var state = await LoadAsync();
                state.State = new Note { Text = state.State?.Text + TextOf(round) };
                await storage.WriteStateAsync("state", grain, state);
                if (clears)
                    await storage.ClearStateAsync("state", grain, state);
            });

        async Task<GrainState<Note>> LoadAsync()
        {
            var state = new GrainState<Note>(new Note());
            await storage.ReadStateAsync("state", grain, state);
            return state;
        }
    }

    /// <summary>A reminder. It is read by its range of the hash ring, as a silo does.</summary>
    private Item Reminder(string name, GrainId grain) => new(
        name,
        async () =>
        {
            var hash = grain.GetUniformHashCode();
            var rows = await Get<IReminderTable>().ReadRows(hash - 1, hash);
            return rows.Reminders.SingleOrDefault(row => row.GrainId == grain) is { } found
                ? Stored.Of($"{found.ReminderName} {found.StartAt:O} {found.Period}", found.ETag)
                : Missing;
        },
        async round => Require(await Get<IReminderTable>().UpsertRow(new ReminderEntry
        {
            GrainId = grain,
            ReminderName = "будильник",
            StartAt = Future.AddDays(round),
            Period = TimeSpan.FromHours(round + 1),
            ETag = (await Get<IReminderTable>().ReadRow(grain, "будильник"))?.ETag,
        }) is not null));

    private Item Transaction()
    {
        var (one, two) = (Grains.GetGrain<IAccountGrain>("one"), Grains.GetGrain<IAccountGrain>("two"));
        return new("transactions/accounts", async () => new($"{await one.Read()} {await two.Read()}"), round => one.Add(TextOf(round), two));
    }

    private Item JournalProperties()
    {
        var journal = Get<IJournalStorageProvider>().CreateStorage(new JournalId("журнал/" + new string('j', 130)));
        return new(
            "durable-journal",
            async () => await journal.GetMetadataAsync() is { } found
                ? Stored.Of(Json(found.Properties.Select(pair => $"{pair.Key}={pair.Value}").Order(StringComparer.Ordinal)), found.ETag)
                : Missing,
            async round =>
            {
                await journal.CreateIfNotExistsAsync(new Dictionary<string, string> { ["owner"] = new('ö', 100) });
                var set = new Dictionary<string, string> { [$"round{round}"] = TextOf(round) };
                Require(await journal.UpdateMetadataAsync(set, null, (await journal.GetMetadataAsync())!.ETag) is not null);
            });
    }

    private Item Own()
    {
        var group = Get<IReplicationHost>().GetGroup("default");
        byte[] key = [0, 1, 255];
        return new("own-table", ReadOwnAsync, async round =>
        {
            var command = new Command("own", key, Encoding.UTF8.GetBytes(TextOf(round)), (await ReadOwnAsync()).Version);
            Require((await group.ProposeAsync(command)).Status == CommandStatus.Ok);
        });

        async Task<Stored> ReadOwnAsync()
        {
            await group.ReadBarrierAsync();
            return group.GetReader("own").TryGet(key, out var found) ? new(Encoding.UTF8.GetString(found.Value.Span), found.Version) : Missing;
        }
    }

    private Item Consensus()
    {
        var consensus = Get<StateConsensus<string>>();
        consensus.Attach(Get<IReplicationHost>().GetGroup(Silos.Other));
        return new(
            "other/consensus",
            async () =>
            {
                var agreed = await consensus.GetCurrentStateAsync();
                return new($"{agreed.State} {agreed.Kind} {agreed.Timestamp:O} since {consensus.GetStatus().OldestRevision}", agreed.Revision);
            },
            async round => await consensus.CommitStateAsync(TextOf(round)));
    }

    /// <summary>The position of the only stream queue. It moves by itself. A silo that does not find it at its start adds a second one.</summary>
    private Item Positions()
    {
        var group = Get<IReplicationHost>().GetGroup("default");
        return new(
            Constant + "stream-positions",
            async () =>
            {
                await group.ReadBarrierAsync();
                return new($"{group.GetReader("stream-positions").Scan(default).Count()} position");
            },
            _ => Task.CompletedTask);
    }

    private Item Directory()
    {
        var (directory, grain) = (Get<IGrainDirectory>("directory"), Ids["unicode"]);
        return new(
            OfCluster + "directory",
            async () => await directory.Lookup(grain) is { } found ? new($"{found.ToFullString()} {found.SiloAddress}") : Missing,
            async round =>
            {
                // The directory removes the entries of silos that the cluster has declared dead. This one was never a member.
                // Replacing its entry ends its lease, so each round needs another generation.
                var silo = SiloAddress.New(IPAddress.Loopback, 31_010, round + 1);
                var address = new GrainAddress { GrainId = grain, ActivationId = ActivationId.NewId(), SiloAddress = silo };
                await directory.Register(address, await directory.Lookup(grain));
            });
    }

    private Item Membership()
    {
        var (table, silo) = (Get<IMembershipTable>(), SiloAddress.New(IPAddress.Loopback, 31_011, 1));
        return new(
            OfCluster + "membership",
            async () => (await table.ReadRowAsync(silo)).Members is [var (row, etag)]
                ? Stored.Of($"{row.SiloName} {row.HostName} {row.Status} {row.ProxyPort} {row.StartTime:O} {row.IAmAliveTime:O}", etag)
                : Missing,
            async round =>
            {
                var row = new MembershipEntry
                {
                    SiloAddress = silo,
                    SiloName = TextOf(round),
                    HostName = "host",
                    Status = SiloStatus.Dead,
                    StartTime = Future,
                    IAmAliveTime = Future,
                };

                // The silos change the version of the table too.
                for (var isWritten = false; !isWritten;)
                {
                    var found = await table.ReadRowAsync(silo);
                    isWritten = found.Members is [var (_, etag)]
                        ? await table.UpdateRowAsync(row, etag, found.Version.Next())
                        : await table.InsertRowAsync(row, found.Version.Next());
                }
            });
    }

    /// <summary>The recipes with leases. Each round works whether or not the stored lease has expired by now.</summary>
    private IEnumerable<Item> Leases()
    {
        var mutex = Grains.GetGrain<ILockGrain>("lock");
        yield return new("recipes/lock", async () => Describe(await mutex.Get()), async round =>
        {
            if (await mutex.Get() is { } held)
                await mutex.Release(held.Owner, held.Token);
            Require(await mutex.TryAcquire(TextOf(round), Lease) is not null);
        });

        var election = Grains.GetGrain<IElectionGrain>("election");
        yield return new(
            "recipes/election",
            async () => await election.Get() is { Leader: not null } now ? new($"{now.Leader} {now.ExpiresAt:O}", now.Term) : Missing,
            async round =>
            {
                if (await election.Get() is { Leader: { } leader } now)
                    await election.Resign(leader, now.Term);
                await election.Campaign(TextOf(round), Lease);
            });

        var semaphore = Grains.GetGrain<ISemaphoreGrain>("semaphore");
        yield return new(
            "recipes/semaphore",
            async () =>
            {
                var status = await semaphore.Get();
                return new($"{status.Permits} {Json(status.Holders.Select(Describe))}", status.Holders.LastOrDefault()?.Token ?? 0);
            },
            async round =>
            {
                await semaphore.SetPermits(round + 1);
                Require(await semaphore.TryAcquire(TextOf(round), Lease) is not null);
            });

        var scheduler = Grains.GetGrain<ISchedulerGrain>("scheduler");
        yield return new(
            "recipes/scheduler",
            async () => await scheduler.Get("job") is { } job
                ? new($"{job.Payload} {job.Status} {job.DueAt:O} {job.Attempts}/{job.MaxAttempts} {job.Worker} {job.LeaseUntil:O}", job.Token)
                : Missing,
            async round =>
            {
                await scheduler.Remove("job");
                await scheduler.Schedule("job", TextOf(round), maxAttempts: 3);
                Require(await scheduler.Claim("worker", Lease) is not null);
            });

        static Stored Describe(LockGrant? grant) => grant is null ? Missing : new($"{grant.Owner} {grant.ExpiresAt:O}", grant.Token);
    }

    private IEnumerable<Item> Recipes()
    {
        var counter = Grains.GetGrain<ICounterGrain>("counter");
        yield return new("recipes/counter", async () => new(Json(await counter.Get())), async round => await counter.Add(round + 10));

        var map = Grains.GetGrain<IMapGrain<int>>("map");
        yield return new("recipes/map", async () => new(Json(await map.GetAll())), async round => await map.Set(TextOf(round), round));

        var settings = Grains.GetGrain<IConfigurationGrain>("configuration");
        yield return new(
            "recipes/configuration",
            async () => await settings.Get() is { Version: > 0 } found ? new(Json(found.Values), found.Version) : Missing,
            async round => await settings.Set(TextOf(round), "on"));

        var register = Grains.GetGrain<IRegisterGrain<string>>("register");
        yield return new(
            "recipes/register",
            async () => await register.Get() is { Value: { } value } found ? new(value, found.Version) : Missing,
            async round => Require((await register.CompareAndSet((await register.Get()).Version, TextOf(round))).Written));

        var fenced = Grains.GetGrain<IFencedRegisterGrain<string>>("fenced");
        yield return new(
            "recipes/fenced-register",
            async () => await fenced.Get() is { Value: not null } found ? new(Json(found), found.Fence) : Missing,
            async round => Require((await fenced.Write(round + 1, TextOf(round))).Accepted));
    }
}
