// Writes the archive of a release: Writer FORMAT TOOL ARCHIVE. TOOL is the orleans-replication.dll of that release.
//
//   stopped/    three data folders after round 1, stopped in good order
//   backups/    the backups of the same data
//   whole/      from format 3: the backup of the cluster, and an export, of the same data
//   killed/     the same folders after round 2 and a SIGKILL; round 2 is only in the logs. From format 3, a move is under way
//   restarted/  before format 3: the backups that the release took after it had started a copy of killed/
//
// Each of these folders has expected.json: the records, as the public API of the release returned them.
// From format 4, there is also unfinished/: another cluster, with a standby, that was killed at work. See Unfinished.
// From format 5, ruled/ is a third cluster, with indexes, expiry, a read lease and notes of members. See Ruled.
// From format 6, offers/ is a single silo, with recovery points, more kinds of index keys, and stored defaults. See Offers.
// From format 7, concerts/ is a killed silo, with a batched state, the Raft directory, and binary states. See Concerts.
// From format 8, lamps/ is a single silo with the state contracts of two builds, and their checked-in file. See Lamps.
// From release 0.8.0, parcels/ has waiting triggers, a unique index, a marked member, and files that were set aside. See Parcels.
// From release 0.9.0, members/ has a feed with deletions, records with the mark $exact, and kept members. See Members.
using System.Diagnostics;
using System.Formats.Tar;
using System.Globalization;
using System.IO.Compression;
using Orleans.Replication.Releases;

// These ports stay in the stored data. No test listens on them, so a silo never meets a copy of its peer from another test.
int[] ports = [.. Enumerable.Range(31_001, Silos.PortCount)];
var format = int.Parse(args[0], CultureInfo.InvariantCulture);
var (tool, archive) = (args[1], args[2]);
Records.IsWriter = true;
if (args is [_, _, "--die", var dyingIn])
{
    var dying = await Silos.StartAsync(dyingIn, format, ports, KillDuringMove.AddTo);
    await Records.WriteAsync(dying, round: 2);
    Records.Save(await Records.ReadAsync(dying), dyingIn);
    if (format < 3)
        Process.GetCurrentProcess().Kill();
    await RunAsync(0, tool, "move", $"storage/{Silos.Moving}", "--to", "default", "--yes", "--no-wait", "--at", dying.Address);
    await Task.Delay(TimeSpan.FromMinutes(1));
    throw new TimeoutException("The move has not reached its hold.");
}

#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3
if (args is [_, _, "--die-unfinished", var unfinishedIn])
    await new UnfinishedWriter(unfinishedIn, format, ports, tool).BeginAndDieAsync();
#endif
#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4
if (args is [_, _, "--die-ruled", var ruledIn])
    await RuledWriter.WriteAndDieAsync(ruledIn, format, ports);
#endif
#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6
if (args is [_, _, "--die-concerts", var concertsIn, var concertRound])
    await new ConcertsWriter(concertsIn, ports).WriteAndDieAsync(int.Parse(concertRound, CultureInfo.InvariantCulture));
#endif

var work = Directory.CreateTempSubdirectory("release-").FullName;
var content = Path.Combine(work, "content");
try
{
#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5
    await new OffersWriter(content, ports, tool).WriteAsync();
#endif

    const int KilledBySignal9 = 128 + 9;
#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6
    await new ConcertsWriter(content, ports).FoundAsync();
    for (var round = 1; round < Concerts.Rounds; round++)
        await RunAsync(KilledBySignal9, typeof(Silos).Assembly.Location, args[0], tool, "--die-concerts", content, $"{round}");
#endif

    var ruled = Path.Combine(content, "ruled");
    if (format >= 5)
        await RunAsync(KilledBySignal9, typeof(Silos).Assembly.Location, args[0], tool, "--die-ruled", ruled);

    var stopped = Path.Combine(content, "stopped");
#if !FORMAT_1 && !FORMAT_2
    await OldRedis.MoveInAsync(stopped, format, ports);
#endif
    await using (var silos = await Silos.StartAsync(stopped, format, ports))
    {
        // Round 0 is in a snapshot, and round 1 in the log after it.
        await Records.WriteAsync(silos, round: 0);
        if (format >= 3)
            await RunAsync(0, tool, "move", $"storage/{Silos.Moved}", "--shards", "2", "--to", Silos.Moved, "--yes", "--at", silos.Address);
        await Task.WhenAll(silos.Replicas.Select(group => group.TakeSnapshotAsync()));
        await Records.WriteAsync(silos, round: 1);
        Records.Save(await Records.ReadAsync(silos), stopped);
        await BackUpAsync(silos, Path.Combine(content, "backups"));
        if (format >= 3)
        {
            var whole = Directory.CreateDirectory(Path.Combine(content, "whole")).FullName;
            Records.Save(await Records.ReadAsync(silos), whole);
            await RunAsync(0, tool, "backup", Path.Combine(whole, "cluster.backup"), "--at", silos.Address);
            await RunAsync(0, tool, "export", Path.Combine(whole, "export.jsonl"), "--at", silos.Address);
        }
    }

    var killed = Copy(stopped, Path.Combine(content, "killed"));
    await RunAsync(KilledBySignal9, typeof(Silos).Assembly.Location, args[0], tool, "--die", killed);

    await using (var silos = await Silos.StartAsync(Copy(killed, Path.Combine(work, "again")), format, ports))
    {
        var (expected, found) = (Records.Load(killed), await Records.ReadAsync(silos));
        if (found[Records.Fenced].Version > expected[Records.Fenced].Version)
            expected[Records.Fenced] = expected[Records.Fenced] with { Version = found[Records.Fenced].Version };
        if (expected.Except(found).ToList() is [var lost, ..])
            throw new InvalidOperationException($"The release has lost {lost} in the kill.");
        if (format < 3)
            await BackUpAsync(silos, Path.Combine(content, "restarted"));
    }

#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3
    var unfinished = Path.Combine(content, "unfinished");
    await new UnfinishedWriter(unfinished, format, ports, tool).FoundAsync();
    await RunAsync(KilledBySignal9, typeof(Silos).Assembly.Location, args[0], tool, "--die-unfinished", unfinished);
#endif

#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6 && !FORMAT_7
    await LampsWriter.WriteAsync(content, ports);
#endif
#if !BEFORE_0_8
    await new ParcelsWriter(content, ports).WriteAsync();
#endif
#if !BEFORE_0_9
    await MembersWriter.WriteAsync(content, ports);
#endif

    Pack();
}
finally
{
    Directory.Delete(work, recursive: true);
}

async Task BackUpAsync(Silos silos, string folder)
{
    Directory.CreateDirectory(folder);
    Records.Save(await Records.ReadAsync(silos), folder);
    foreach (var group in Silos.Groups)
        await RunAsync(0, tool, "backup", Path.Combine(folder, group + ".backup"), "--group", group, "--at", silos.Address);
    if (silos.HasShards)
        await RunAsync(0, tool, "backup", Path.Combine(folder, Silos.Set), "--set", Silos.Set, "--at", silos.Address);
    if (format >= 3)
        await RunAsync(0, tool, "backup", Path.Combine(folder, Silos.Moved), "--set", Silos.Moved, "--at", silos.Address);
}

static async Task RunAsync(int expectedExitCode, params string[] arguments)
{
    // Each host of a process takes a later second as its generation. A silo in a new process must not look older.
    var lastGeneration = new DateTime(2022, 1, 1).AddSeconds(SiloAddress.AllocateNewGeneration());
    while (arguments[0] == typeof(Silos).Assembly.Location && DateTime.UtcNow <= lastGeneration)
        await Task.Delay(100);

    var start = new ProcessStartInfo("dotnet", arguments) { Environment = { ["ORLEANS_REPLICATION_TOKEN"] = Silos.AdminToken } };
    using var process = Process.Start(start)!;
    await process.WaitForExitAsync();
    if (process.ExitCode != expectedExitCode)
        throw new InvalidOperationException($"'{string.Join(' ', arguments)}' ended with exit code {process.ExitCode}.");
}

static string Copy(string source, string target)
{
    foreach (var file in Directory.EnumerateFiles(source, "*", SearchOption.AllDirectories))
    {
        var copy = Path.Combine(target, Path.GetRelativePath(source, file));
        Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
        File.Copy(file, copy);
    }

    return target;
}

void Pack()
{
    using var tar = new TarWriter(new GZipStream(File.Create(archive), CompressionLevel.SmallestSize));

    // RocksDB's LOG files are no data, and contain paths. Files with the same name compress best next to each other.
    var files = Directory.EnumerateFiles(content, "*", SearchOption.AllDirectories)
        .Where(file => !Path.GetFileName(file).StartsWith("LOG", StringComparison.Ordinal))
        .OrderBy(Path.GetFileName, StringComparer.Ordinal).ThenBy(file => new FileInfo(file).Length);
    foreach (var file in files)
    {
        using var data = File.OpenRead(file);
        tar.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, Path.GetRelativePath(content, file))
        {
            DataStream = data,
            Mode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            ModificationTime = DateTimeOffset.UnixEpoch,
        });
    }
}
