using System.Buffers.Binary;
using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Journaling;
using Orleans.Storage;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>The commands for the data of grains, as an operator uses them. Each test has its own prefix of grain keys.</summary>
[Trait("Takes", "long")]
public sealed class DataCommandTests(DataClusters clusters) : IClassFixture<DataClusters>
{
    private readonly DataSilo _plain = clusters.Plain;
    private readonly DataSilo _sharded = clusters.Sharded;

    public static TheoryData<string, string> BadLines => new()
    {
        { """{"grain":"page/bad2","name":"text","value":{"Text":"a"}""", "not one whole JSON object" },
        { """{"grain":"page/bad2","name":"text","value":{},}""", "trailing comma" },
        { """[{"grain":"page/bad2"}]""", "not a JSON object" },
        { """{"grain":"page/bad2","name":"text","vaule":{}}""", "unknown field 'vaule'" },
        { """{"grain":"page/bad2","name":"text","value":{},"value":{}}""", "twice" },
        { """{"grain":"bad2","name":"text","value":{}}""", "not a grain id" },
        { """{"grain":"page/bad2","name":"text"}""", "neither 'value' nor 'base64'" },
        { """{"grain":"page/bad2","name":"text","value":[1]}""", "could not read" },
        { """{"grain":"page/bad2","name":"copy","value":{"Txet":"a"}}""", "Txet" },
        { """{"grain":"page/bad2","name":"text","value":{"Txet":"a"}}""", "ignore 'Txet'" },
        { """{"grain":"order/2A","name":"order","value":{"Count":0,"Notes":[{},{"Txet":null}]}}""", "ignore 'Notes.Txet'" },
        { """{"grain":"order/2b","name":"order","value":{}}""", "No call reaches" },
        { """{"grain":"order/42x","name":"order","value":{}}""", "No call reaches" },
        { """{"grain":"order/02A","name":"order","value":{}}""", "No call reaches" },
        { """{"grain":"order/2A+a","name":"order","value":{}}""", "No call reaches" },
        { """{"grain":"ticket/0f8fad5b-d9cb-469f-a165-70867728950e+a","name":"text","value":{}}""", "without hyphens" },
        { """{"grain":"page/bad2","name":"copy","base64":"IA=="}""", "not a record" },
        { """{"grain":"page/bad2","name":"text","value":{"Text":"a"},"base64":"e30="}""", "differ" },
        { """{"grain":"page/bad2","name":"text","etag":"9000000000000000000","value":{}}""", "whole number" },
        { """{"grain":"page/bad2","name":"other","value":{}}""", "needs a 'provider'" },
        { """{"provider":"storage/\u001b[31m","grain":"page/bad2","name":"text","value":{}}""", @"no provider 'storage/\u001b[31m'" },
        { """{"provider":"states/set","grain":"page/bad2","name":"copy","value":{}}""", "--map states/set=" },
        { """{"provider":"reminders","grain":"page/bad2","name":"r","value":{"startAt":"2200-01-01T00:00:00Z","period":"5"}}""", "'period'" },
        { """{"provider":"reminders","grain":"page/bad2","name":"r","value":{"startAt":"2200-01-01T00:00:00","period":"01:00:00"}}""", "zone" },
        { """{"provider":"journals/events","grain":"events/bad2","parts":2}""", "'parts'" },
        { """{"provider":"transactions/Default","grain":"account/bad2","name":"balance","parts":0,"value":{}}""", "no JSON form" },
        { $$"""{"grain":"page/bad2","name":"text","value":{"Text":"{{new string('x', 300_000)}}" } }""", "MaxCommandBytes" },
    };

    [Fact]
    public async Task Export_into_a_cluster_with_shards_keeps_every_value_and_raises_the_versions()
    {
        const string Key = "all ключ\t{x}/1";
        await _plain.Grains.GetGrain<IPageGrain>(Key).Write("page");
        INoteGrain[] Notes(IGrainFactory grains) =>
            [grains.GetGrain<IEventsGrain>(Key), grains.GetGrain<IDurableNoteGrain>(Key), grains.GetGrain<IUndecidedGrain>(Key)];
        foreach (var note in Notes(_plain.Grains))
            await note.Add("note");
        await _plain.Grains.GetGrain<IAccountGrain>(Key).Add("money", null);
        await _plain.Get<IJournalStorageProvider>().CreateStorage(new JournalId("all of it"))
            .CreateIfNotExistsAsync(new Dictionary<string, string> { ["owner"] = "me" });
        await _plain.Get<IReminderTable>().UpsertRow(
            new() { GrainId = GrainId.Create("page", Key), ReminderName = "wake", StartAt = Records.Future, Period = TimeSpan.FromDays(2) });
        var (storage, cleared) = (_plain.Get<IGrainStorage>("plain"), new GrainState<Note>(new()));
        await storage.WriteStateAsync("s", GrainId.Create("with/slash", "all"), new GrainState<int>(7));
        await storage.WriteStateAsync("s", GrainId.Create("page", "all-cleared"), cleared);
        await storage.ClearStateAsync("s", GrainId.Create("page", "all-cleared"), cleared);
        await _plain.SucceedAsync("import", _plain.Save("""{"grain":"page/all-far","name":"text","etag":"7000000","value":{}}"""));

        var file = await _plain.ExportAsync("all");
        await _sharded.SucceedAsync("import", file);

        List<JsonObject> before = [.. File.ReadLines(file).Select(line => JsonNode.Parse(line)!.AsObject())
            .Where(line => line["grain"] is not null)];
        var after = await _sharded.LinesAsync("all");
        Assert.Equal(6, before.Select(line => (string?)line["provider"]).Distinct().Count());
        Assert.True(after.Where(line => line["etag"] is not null).Min(VersionOf) > before.Max(VersionOf));
        Assert.True(before.Max(VersionOf) > 7_000_000);
        Assert.Equal(WithoutETags(before), WithoutETags(after));
        Assert.Equal("page", (string?)before.Single(line => (string?)line["name"] == "copy")["value"]!["Text"]);
        Assert.Equal("page|page|4", await _sharded.Grains.GetGrain<IPageGrain>(Key).Read());
        Assert.Equal("money", await _sharded.Grains.GetGrain<IAccountGrain>(Key).Read());
        foreach (var (source, target) in Notes(_plain.Grains).Zip(Notes(_sharded.Grains)))
        {
            Assert.Equal((await source.Read()).Value, (await target.Read()).Value);
            await target.Add("more");
        }

        Assert.NotNull(await _sharded.Get<IReminderTable>().ReadRow(GrainId.Create("page", Key), "wake"));
    }

    [Fact]
    public async Task Collections_are_exported_without_cleared_items_and_can_be_edited_and_deleted()
    {
        var (source, target) = (_plain.Grains.GetGrain<IShelfGrain>("shelf"), _sharded.Grains.GetGrain<IShelfGrain>("shelf"));
        await source.Add("cleared");
        await source.Clear();
        await source.Add("one");
        await source.Add("expires");
        var lines = await _plain.LinesAsync("shelf");
        var items =
            lines.Where(line => (string?)line["provider"] == "dictionaries/default" && line["value"] is not null).ToList();
        Assert.Equal(["expires", "one"], items.Select(line => (string?)line["value"]!["Text"]));
        items[1]["value"]!["Text"] = "edited";

        await _sharded.SucceedAsync("import", _sharded.Save(lines.Select(line => line.ToJsonString())));
        await target.Add("new");

        Assert.Equal("3 edited 4 cleared", await target.Read());

        // The imported dictionary may still have cleared items to free. That sweep changes its etag.
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        while ((await _sharded.LinesAsync("shelf")).Exists(AwaitsSweep))
            await Task.Delay(50, patience.Token);
        var listed = await _sharded.Get<IStateListing>().ListAsync(GrainType.Create("shelf")).ToListAsync();
        Assert.Equal(["jobs", "notes"], listed.Select(state => state.Name).Order());
        foreach (var state in listed)
            await _sharded.SucceedAsync("state", "delete", "shelf/shelf", state.Name, "--etag", $"{state.Version}");
        Assert.DoesNotContain("shelf", await _sharded.SucceedAsync("usage"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Overwrite_replaces_a_collection_while_its_cleared_items_are_freed()
    {
        const string Key = "swept";
        var grain = _plain.Grains.GetGrain<IShelfGrain>(Key);
        await grain.Add("one");
        var file = await _plain.ExportAsync(Key);
        await grain.Fill(20_000);
        await grain.Clear();
        await grain.Add("two");

        // The import begins with the sweep, which changes the etag with each of its commands.
        async Task<long> ETagAsync() => (await _plain.Get<IStateListing>().ListAsync(GrainType.Create("shelf"), Key)
            .SingleAsync(state => state.Name == "notes")).Version;
        var (before, waited) = (await ETagAsync(), Stopwatch.StartNew());
        while (await ETagAsync() == before && waited.Elapsed < TimeSpan.FromSeconds(2))
            await Task.Delay(1);
        await _plain.SucceedAsync("import", file, "--overwrite");

        Assert.Equal("1 one 1 one", await grain.Read());
    }

    [Fact]
    public async Task Listing_finds_a_key_prefix_among_keys_of_many_lengths()
    {
        string[] wanted = ["len", "len1", "len22", "len" + new string('x', 124), "len" + new string('x', 125), "len" + new string('x', 300)];
        string[] others = ["le", "lem1", "leo", "a" + new string('x', 200), "len-cleared"];
        await _sharded.SucceedAsync("import", _sharded.Save(wanted.Concat(others).Select(key =>
            $$"""{"grain":"page/{{key}}","name":"{{(key.Length == 4 ? "copy" : "text")}}",{{(key == others[^1] ? "\"cleared\":true" : "\"value\":{}")}}}""")));
        using var client = await _sharded.ConnectAsync();

        foreach (var listing in (IStateListing[])[_sharded.Get<IStateListing>(), client.Services.GetRequiredService<IStateListing>()])
        {
            var found = await listing.ListAsync(GrainType.Create("page"), "len").Select(state => state.Grain.Key.ToString())
                .ToListAsync();
            Assert.Equal(wanted.Order(), found.Order());
        }

        await client.StopAsync();
        Assert.Matches("^page/len22\ttext\tstorage/plain\t\\d+\t4\\s*$",
            await _sharded.SucceedAsync("state", "list", "--type", "page", "--prefix", "len2"));
        Assert.Single(
            (await _sharded.SucceedAsync("state", "list", "--prefix", "len", "--limit", "1", "--json")).Trim().Split('\n'));
        var usage = JsonNode.Parse(await _sharded.SucceedAsync("usage", "--json"))!;
        var row = usage["data"]!.AsArray()
            .Single(row => (string?)row!["provider"] == "storage/plain" && (string?)row["grainType"] == "page")!;
        Assert.True((long)row["entries"]! >= 8 && (long)row["cleared"]! >= 1 && (long)usage["files"]!["log"]! > 0, usage.ToJsonString());
    }

    [Fact]
    public async Task Put_needs_the_etag_and_the_active_grain_sees_the_value()
    {
        var grain = _sharded.Grains.GetGrain<IPageGrain>("put");
        await grain.Write("one");
        foreach (var line in (await _sharded.LinesAsync("put")).Where(line => line["value"] is not null))
        {
            line["value"]!["Text"] = "two";
            var file = _sharded.Save(line.ToJsonString());
            await _sharded.FailAsync(1, "but none was given", "state", "put", file, "--etag", "none");
            await _sharded.SucceedAsync("state", "put", file);
            await _sharded.FailAsync(1, "has the etag", "state", "put", file);
        }

        Assert.Equal("two|two|3", await grain.Read());
    }

    [Fact]
    public async Task Delete_removes_a_record_that_keeps_its_grain_from_being_activated()
    {
        var (grain, state) = (_plain.Grains.GetGrain<IPageGrain>("unreadable"), new GrainState<List<int>>([1]));
        await _plain.Get<IGrainStorage>("plain").WriteStateAsync("text", grain.GetGrainId(), state);
        await Assert.ThrowsAsync<UnreadableRecordException>(grain.Read);

        await _plain.FailAsync(1, "has the etag", "state", "delete", "page/unreadable", "--etag", state.ETag + "0");
        await _plain.SucceedAsync("state", "delete", "page/unreadable", "text", "--etag", state.ETag!);

        await grain.Write("new");
        await _plain.FailAsync(2, "Add the name", "state", "delete", "page/unreadable", "--etag", "1");
    }

    [Fact]
    public async Task A_grain_that_asks_only_whether_its_unreadable_record_exists_can_clear_it()
    {
        var grain = _plain.Grains.GetGrain<ICarefulGrain>("careful");
        await _plain.Get<IGrainStorage>("plain").WriteStateAsync("text", grain.GetGrainId(), new GrainState<List<int>>([1]));

        Assert.True(await grain.Clear());
        Assert.Empty(await _plain.Get<IStateListing>().ListAsync(GrainType.Create("careful")).ToListAsync());
    }

    [Fact]
    public async Task A_grain_comes_back_from_a_backup_through_a_pipe()
    {
        var (grain, backup) = (_sharded.Grains.GetGrain<IEventsGrain>("back"), _sharded.NewPath());
        var page = _sharded.Grains.GetGrain<IPageGrain>("back");
        await Task.WhenAll(grain.Add("kept"), page.Write("kept"));
        await _sharded.SucceedAsync("backup", backup);
        await Task.WhenAll(grain.Add("mistake"), page.Write("mistake"));
        var etag = (await _sharded.LinesAsync("back")).Single(line => line["parts"] is not null)["etag"]!.ToString();

        var old = await DataSilo.PipeAsync("", "state", "get", "events/back", "--from", backup);
        await DataSilo.PipeAsync(old, ["state", "put", "--etag", etag, .. _sharded.At]);
        var exported = _sharded.NewPath();
        await Tool.SucceedAsync("export", exported, "--type", "page", "--prefix", "back", "--from", backup);
        await _sharded.SucceedAsync("import", exported, "--overwrite");

        Assert.Equal("kept+ from kept,+", (await grain.Read()).Value);
        Assert.Equal("kept|kept|4", await page.Read());
        await page.Write("next");
        Assert.Contains("events/back\t", await Tool.SucceedAsync("state", "list", "--from", backup, "--provider", "journals"),
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task Keys_and_members_that_a_grain_has_are_accepted_and_others_need_a_reason()
    {
        var (order, ticket) = (_plain.Grains.GetGrain<IOrderGrain>(-42), _plain.Grains.GetGrain<ITicketGrain>(Guid.NewGuid(), "a+b"));
        Assert.Equal(0, await order.CountNotes());
        await _plain.SucceedAsync("import", _plain.Save(
            $$"""{"grain":"{{order.GetGrainId()}}","name":"order","value":{"Count":0,"Due":"00:00:00","notes":[{"Text":null}]} }""",
            $$"""{"grain":"{{ticket.GetGrainId()}}","name":"text","value":{"Text":"a"} }""",
            """{"grain":"order/0","name":"order","value":{}}"""));
        Assert.Equal((1, "a"), (await order.CountNotes(), await ticket.Read()));

        var exported = _plain.Save("""{"grain":"order/7","name":"order","etag":"5","value":{"Former":1}}""");
        await _plain.FailAsync(2, "'Former'", "state", "put", exported, "--etag", "none");
        Assert.Contains("'Former'", await _plain.SucceedAsync("import", exported), StringComparison.Ordinal);
        await _plain.SucceedAsync("state", "put", _plain.Save("""{"grain":"order/x","name":"order","value":{"A":1}}"""), "--unchecked");
    }

    [Fact]
    public async Task A_large_import_deactivates_its_active_grains()
    {
        var active = _sharded.Grains.GetGrain<IOrderGrain>(700);
        Assert.Equal(0, await active.CountNotes());
        var file = _sharded.Save(
            Enumerable.Range(0, 1001).Select(key => $$"""{"grain":"order/{{key:X}}","name":"order","value":{"Notes":[{}]} }"""));

        Assert.Contains("\"mayBeActive\": false", await _sharded.SucceedAsync("import", file, "--json"), StringComparison.Ordinal);
        Assert.Equal(1, await active.CountNotes());
    }

    [Theory]
    [InlineData("import")]
    [InlineData("state", "put", "--etag", "none")]
    public async Task Tokens_rise_above_a_loaded_entry_also_in_groups_that_get_none(params string[] command)
    {
        var gate = _sharded.Grains.GetGrain<Recipes.ILockGrain>(command[0]);
        var etag = await _sharded.Get<IStateListing>().ListAsync(new StateFilter()).Select(state => state.Version)
            .DefaultIfEmpty().MaxAsync() + 100_000_000;

        await _sharded.SucceedAsync(
            [.. command, _sharded.Save($$"""{"grain":"page/token-{{command[0]}}","name":"text","etag":"{{etag}}","value":{} }""")]);

        Assert.True((await gate.TryAcquire("me", TimeSpan.FromMinutes(1)))!.Token > etag);
    }

    [Fact]
    public async Task Equal_replicated_states_are_exported_as_equal_values()
    {
        await Task.WhenAll(_plain.Grains.GetGrain<IPageGrain>("same1").Write("a"), _plain.Grains.GetGrain<IPageGrain>("same2").Write("a"));

        var values = (await _plain.LinesAsync("same")).Where(line => (string?)line["name"] == "copy")
            .Select(line => line["value"]!.ToJsonString()).ToList();

        Assert.Equal([values[0], values[0]], values);
    }

    [Fact]
    public async Task Export_takes_a_bare_file_name()
    {
        var name = $"{Guid.NewGuid():N}.jsonl";

        await _plain.SucceedAsync("export", name, "--prefix", "bare");

        var lines = await File.ReadAllLinesAsync(name);
        File.Delete(name);
        Assert.Equal(2, lines.Length);
    }

    [Fact]
    public async Task A_folder_of_backups_is_verified_and_a_backup_is_not_taken_for_an_export()
    {
        var folder = Directory.CreateDirectory(_sharded.NewPath()).FullName;
        var backup = Path.Combine(folder, "night.1.backup");
        await _sharded.SucceedAsync("backup", backup);

        Assert.Contains("intact: night.1.backup", await Tool.SucceedAsync("verify", folder), StringComparison.Ordinal);
        await _sharded.FailAsync(2, "--from BACKUP", "import", backup);
        await _sharded.FailAsync(2, "one backup file", "state", "list", "--from", folder);

        await File.WriteAllBytesAsync(Path.Combine(folder, "cut.backup"), (await File.ReadAllBytesAsync(backup))[..^10]);
        var (exitCode, text) = await Tool.RunAsync("verify", folder);
        Assert.True(exitCode == 3 && text.Contains("DAMAGED: cut.backup", StringComparison.Ordinal), text);

        var set = _sharded.NewPath();
        await _sharded.SucceedAsync("backup", set, "--set", "set");
        File.Delete(Path.Combine(set, "set.json"));
        (exitCode, text) = await Tool.RunAsync("verify", set);
        Assert.True(exitCode == 3 && text.Contains("DAMAGED: set.json", StringComparison.Ordinal), text);
    }

    [Theory]
    [MemberData(nameof(BadLines), DisableDiscoveryEnumeration = true)]
    public async Task A_bad_line_is_named_and_nothing_is_written(string line, string message)
    {
        var file = _sharded.Save("""{"grain":"page/bad1","name":"text","value":{}}""", "", line);

        var (exitCode, text) = await Tool.RunAsync(["import", file, .. _sharded.At]);

        Assert.True(exitCode == 2 && text.Contains("Line 3: ", StringComparison.Ordinal) && text.Contains(message, StringComparison.Ordinal), text);
        Assert.Empty(await _sharded.Get<IStateListing>().ListAsync(GrainType.Create("page"), "bad").ToListAsync());
    }

    [Fact]
    public async Task An_export_that_is_cut_off_or_lacks_lines_is_refused()
    {
        await _plain.Grains.GetGrain<IEventsGrain>("cut").Add("a");
        var lines = await File.ReadAllLinesAsync(await _plain.ExportAsync("cut"));

        for (var kept = 1; kept < lines.Length; kept++)
            await _sharded.FailAsync(2, "cut off", "import", _sharded.Save(lines[..kept]));
        await _sharded.FailAsync(2, "no entries", "import", _sharded.Save());
        await _sharded.FailAsync(2, "'parts'", "import", _sharded.Save([lines[0], .. lines[2..]]));
        await _sharded.FailAsync(2, "out of order", "import", _sharded.Save([lines[2], lines[1], lines[3]]));
        await _sharded.FailAsync(2, "had 1 entries", "import", _sharded.Save(lines[0], lines[^1]));
        Assert.Empty(await _sharded.LinesAsync("cut"));
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public async Task Files_as_Windows_saves_them_are_read(string encoding)
    {
        var file = _plain.NewPath();
        var text = $$"""{ "grain": "page/{{encoding}}", "name": "text", "value": { "Text": "grün" } }""";
        await File.WriteAllTextAsync(file, $"\r\n{text}\r\n \r\n{text.Replace("\"text\"", "\"copy\"", StringComparison.Ordinal)}",
            Encoding.GetEncoding(encoding));

        await _plain.SucceedAsync("import", file);

        Assert.Equal("grün|grün|0", await _plain.Grains.GetGrain<IPageGrain>(encoding).Read());
    }

    [Fact]
    public async Task Existing_entries_are_replaced_only_on_request()
    {
        string Line(string key, string text) => $$"""{"grain":"page/exists{{key}}","name":"text","value":{"Text":"{{text}}"} }""";
        async Task<string> TextsAsync() => string.Join(' ', (await _sharded.LinesAsync("exists"))
            .OrderBy(line => (string?)line["grain"], StringComparer.Ordinal).Select(line => line["value"]!["Text"]));
        await _sharded.SucceedAsync("import", _sharded.Save(Line("2", "old")));
        var file = _sharded.Save(Line("1", "new"), Line("2", "new"), Line("3", "new"));

        await _sharded.FailAsync(1, "line 2", "import", file);
        Assert.Equal("old", await TextsAsync());
        await _sharded.SucceedAsync("import", file, "--keep-existing", "--from-line", "2");
        Assert.Equal("old new", await TextsAsync());
        await _sharded.SucceedAsync("import", file, "--overwrite");
        Assert.Equal("new new new", await TextsAsync());
        await _sharded.FailAsync(1, "twice", "import", _sharded.Save(Line("4", "one"), Line("4", "two")));
    }

    [Fact]
    public async Task A_journal_of_many_batches_is_never_seen_half()
    {
        const int Events = 50;
        const string Id = "\"provider\":\"journals/events\",\"grain\":\"events/large\"";
        var file = _sharded.Save(Enumerable.Range(0, Events)
            .Select(place => $$"""{{{Id}},"part":"{{place}}","value":{"Text":"{{new string('e', 100_000)}}"} }""")
            .Append($$"""{{{Id}},"parts":{{Events}} }"""));
        var listing = _sharded.Get<IStateListing>();
        Task<List<ListedState>> ListAsync() => listing.ListAsync(GrainType.Create("events"), "large").ToListAsync().AsTask();
        await _sharded.SucceedAsync("import", file);
        var whole = Assert.Single(await ListAsync());
        Assert.True(whole.Bytes > Events * 100_000);

        await _sharded.SucceedAsync("import", file, "--keep-existing");
        Assert.Equal([whole], await ListAsync());
        var replacing = _sharded.SucceedAsync("import", file, "--overwrite");
        while (await Task.WhenAny(replacing, Task.Delay(20)) != replacing)
            Assert.Equal(whole.Bytes, Assert.Single(await ListAsync()).Bytes);
        await replacing;

        var replaced = Assert.Single(await ListAsync());
        await _sharded.SucceedAsync(
            "state", "delete", "events/large", "--etag", replaced.Version.ToString(CultureInfo.InvariantCulture));
        var usage = JsonNode.Parse(await _sharded.SucceedAsync("usage", "--json"))!["data"]!.AsArray();
        Assert.All(usage.Where(row => (string?)row!["grainType"] == "events"), row => Assert.InRange((long)row!["bytes"]!, 0, 100_000));
    }

    /// <summary>After its format byte, the header of a collection has the time of its next sweep; 1 means at once.</summary>
    private static bool AwaitsSweep(JsonObject line) => line["parts"] is not null
        && BinaryPrimitives.ReadInt64BigEndian(Convert.FromBase64String((string)line["base64"]!).AsSpan(1)) == 1;

    private static long VersionOf(JsonObject line) => long.Parse((string?)line["etag"] ?? "0", CultureInfo.InvariantCulture);

    private static List<string> WithoutETags(List<JsonObject> lines) =>
        [.. lines.Select(line => new JsonObject(
            line.Where(field => field.Key != "etag").Select(field => KeyValuePair.Create(field.Key, field.Value?.DeepClone())))
            .ToJsonString()).Order(StringComparer.Ordinal)];
}
