using System.Text.Json.Nodes;
using Orleans.Replication.Data;
using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary><c>state revert</c> and <c>import --if-unchanged</c> for every kind of data.</summary>
[Trait("Takes", "long")]
public sealed class RevertTests(KindsSilo shared) : IClassFixture<KindsSilo>
{
    private const string Transactions = "transactions";

    private readonly DataSilo _silo = shared.Silo;

    public static TheoryData<string> Kinds => [.. RecordLayout.All.Select(kind => kind.Kind).Except([Transactions])];

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task A_revert_puts_back_deletes_and_lists_what_was_written_later(string kind)
    {
        var (sample, prefix) = (KindSample.Of(kind), $"revert-{kind}-");
        await AddAsync("abe", "1");
        var good = await BackUpAsync();
        await AddAsync("abc", "6");
        await _silo.SucceedAsync(
            "state", "delete-all", "--type", await TypeOfAsync(prefix), "--prefix", $"{prefix}e", "--yes");
        string[] revert = ["state", "revert", "--to", good, "--bad", await BackUpAsync(), "--prefix", prefix, "--yes"];
        await AddAsync("bd", "2");

        await _silo.FailAsync(1, "2 entries to put back, and 1 to delete", revert);
        Assert.Equal("16", await sample.ReadAsync(_silo, $"{prefix}a"));
        await _silo.FailAsync(1, "Put back 2 entries, and deleted 1.", [.. revert, "--skip-changed"]);
        await _silo.FailAsync(
            1, "0 entries to put back, and 0 to delete. 3 have their former value", [.. revert, "--skip-changed"]);

        Assert.Equal(
            ["1", "162", "", "2", "1"], await Task.WhenAll("abcde".Select(key => sample.ReadAsync(_silo, prefix + key))));

        Task AddAsync(string keys, string digit) =>
            Task.WhenAll(keys.Select(key => sample.AddAsync(_silo, prefix + key, digit)));
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task An_import_leaves_unedited_entries_alone_and_a_revert_by_value_passes_rewritten_ones(string kind)
    {
        var sample = KindSample.Of(kind);
        var prefix = $"value-{kind}-";
        await AddAsync("ab", "1");
        var good = await BackUpAsync();
        await AddAsync("abc", "6");
        string[] revert =
            ["state", "revert", "--to", good, "--bad", await BackUpAsync(), "--prefix", prefix, "--skip-changed", "--yes"];
        var file = await _silo.ExportAsync(prefix);
        await _silo.FailAsync(0, "Imported 0 of 3 entries. 3 had their value", "import", file, "--if-unchanged");
        await _silo.SucceedAsync("import", file, "--overwrite");
        await AddAsync("b", "2");

        await _silo.FailAsync(1, "after the second backup: 3.", revert);
        await _silo.FailAsync(1, "Put back 1 entries, and deleted 1.", [.. revert, "--by-value"]);

        Assert.Equal(["1", "162", ""], await Task.WhenAll("abc".Select(key => sample.ReadAsync(_silo, prefix + key))));

        Task AddAsync(string keys, string digit) => Task.WhenAll(keys.Select(key => sample.AddAsync(_silo, prefix + key, digit)));
    }

    [Fact]
    public async Task Several_types_go_back_in_batches_of_whole_grains()
    {
        const string Pair = "pair`2[[int],[string]]";
        await ImportAsync(1, 300);
        var good = await BackUpAsync();
        await ImportAsync(2, 300);
        string[] revert =
        [
            "state", "revert", "--to", good, "--bad", await BackUpAsync(), "--type", "one", "--type", Pair, "--type", "pair`2",
            "--skip-changed", "--whole-grains", "--yes",
        ];
        await ImportAsync(3, 1, names: "z");

        await _silo.FailAsync(2, "with --type mistyped", [.. revert, "--type", "mistyped"]);
        await _silo.FailAsync(2, "--type is empty", [.. revert, "--type", ""]);
        await _silo.FailAsync(1, "\"putBack\":1794,\"deleted\":0,\"done\":0,\"changed\":2", [.. revert, "--json"]);

        Assert.All(await _silo.LinesAsync("types-"), line => Assert.Equal(
            $"{line["grain"]}".Split('/') is [not "other", not "types-0"], (int)line["value"]!["N"]! == 1));

        Task ImportAsync(int value, int grains, string names = "xyz") => _silo.SucceedAsync("import", "--overwrite", _silo.Save(
            from type in (string[])["one", Pair, "other"]
            from key in Enumerable.Range(0, grains)
            from name in names
            select $$"""{"provider":"storage/plain","grain":"{{type}}/types-{{key}}","name":"{{name}}","value":{"N":{{value}} } }"""));
    }

    [Fact]
    public async Task A_value_that_stops_a_revert_is_named_by_its_grain()
    {
        await ImportAsync("\"1\"", "[1]", "\"1\"");
        var good = await BackUpAsync();
        await ImportAsync("\"2\"", "\"2\"", "\"2\"");

        await _silo.FailAsync(
            2, "'text' of digits/stops-1 in storage/plain: The grain could not read",
            "state", "revert", "--to", good, "--bad", await BackUpAsync(), "--prefix", "stops-", "--yes");

        Task ImportAsync(params string[] texts) => _silo.SucceedAsync("import", "--overwrite", "--unchecked", _silo.Save(
            texts.Select((text, key) => $$"""{"grain":"digits/stops-{{key}}","name":"text","value":{"Text":{{text}} } }""")));
    }

    [Fact]
    public async Task Transactional_states_and_backups_that_prove_nothing_are_refused()
    {
        var (sample, first) = (KindSample.Of(Transactions), await BackUpAsync());
        await sample.AddAsync(_silo, "refused", "1");
        var (second, partial) = (await BackUpAsync(), _silo.NewPath());
        await _silo.SucceedAsync("backup", partial, "--group", "default");
        await using var other = KindsSilo.Create();
        await other.StartAsync();
        var foreign = other.NewPath();
        await other.SucceedAsync("backup", foreign);

        await _silo.FailAsync(1, "is a transactional state", Revert(first, second));
        await _silo.FailAsync(2, "wrong order", Revert(second, first));
        await _silo.FailAsync(2, "partial backup", Revert(first, partial));
        await _silo.FailAsync(2, "different clusters", Revert(foreign, second));
        await other.FailAsync(1, "of another cluster", Revert(first, second));
        await _silo.FailAsync(2, "--prefix is empty", [.. Revert(first, second), "--prefix", ""]);
        await _silo.FailAsync(2, "Neither backup has an entry", [.. Revert(first, second), "--type", "mistyped"]);
        Assert.Equal("1", await sample.ReadAsync(_silo, "refused"));

        static string[] Revert(string to, string bad) => ["state", "revert", "--to", to, "--bad", bad, "--yes"];
    }

    /// <summary>The sizes need one command, one batch of the tool, and several batches.</summary>
    [Theory]
    [InlineData(10, 1)]
    [InlineData(5000, 1)]
    [InlineData(600, 6000)]
    public async Task A_dictionary_is_imported_only_while_it_has_the_etag_of_its_export(int count, int length)
    {
        var (key, text) = ($"guarded-{count}-", new string('a', length));
        var items = DictionarySample.In(_silo, key);
        foreach (var some in Enumerable.Range(0, count).Chunk(100))
            await items.SetManyAsync(some.ToDictionary(number => number, _ => text));
        var lines = await _silo.LinesAsync(key);
        await items.SetAsync(count - 1, "bad");
        lines[^1]["etag"] = (string?)(await _silo.LinesAsync(key))[^1]["etag"];
        var file = _silo.Save(lines.Select(line => line.ToJsonString()));

        await _silo.SucceedAsync("import", file, "--if-unchanged");
        await _silo.FailAsync(0, "1 had their value already", "import", file, "--if-unchanged");
        await items.SetAsync(0, "later");
        await _silo.FailAsync(1, "Changed since the export", "import", file, "--if-unchanged");

        Assert.Equal(
            ("later", text), ((await items.TryGetValueAsync(0))?.Value, (await items.TryGetValueAsync(count - 1))?.Value));
    }

    [Fact]
    public async Task An_import_of_corrected_lines_keeps_a_later_write_and_can_be_repeated()
    {
        var sample = KindSample.Of("storage");
        foreach (var key in "abc")
            await sample.AddAsync(_silo, $"fix-{key}", key == 'c' ? "1" : "5");
        var lines = await File.ReadAllLinesAsync(await _silo.ExportAsync("fix-"));
        var corrected = lines.Select(line => line.Replace("\"Text\":\"5\"", "\"Text\":\"7\"", StringComparison.Ordinal));
        string[] import = ["import", _silo.Save(corrected)];
        await sample.AddAsync(_silo, "fix-c", "2");

        await _silo.FailAsync(1, "2 entries can be imported", [.. import, "--if-unchanged", "--check"]);
        await _silo.FailAsync(1, "digits/fix-c", [.. import, "--if-unchanged"]);
        await _silo.FailAsync(1, "Imported 0 of 3 entries. 2 had their value already.", [.. import, "--if-unchanged"]);
        await _silo.FailAsync(2, "Use either", [.. import, "--if-unchanged", "--overwrite"]);

        Assert.Equal(["7", "7", "12"], await Task.WhenAll("abc".Select(key => sample.ReadAsync(_silo, $"fix-{key}"))));
    }

    [Fact]
    public async Task A_silo_shows_the_binary_values_of_a_backup()
    {
        var page = _silo.Grains.GetGrain<IPageGrain>("shown");
        await page.Write("good");
        var good = await BackUpAsync();
        await page.Write("bad");
        string[] get = ["state", "get", "page/shown", "copy", "--from", good];

        var decoded = JsonNode.Parse(await DataSilo.PipeAsync("", [.. get, .. _silo.At]))!;
        var plain = JsonNode.Parse(await DataSilo.PipeAsync("", get))!;
        var listed = await _silo.SucceedAsync(
            "state", "revert", "page/shown", "--name", "copy", "--to", good, "--bad", await BackUpAsync(), "--dry-run",
            "--values");

        var exported = _silo.NewPath();
        await _silo.SucceedAsync("export", exported, "--from", good, "--prefix", "shown", "--name", "copy");
        await _silo.SucceedAsync("import", exported, "--overwrite", "--check");

        Assert.True(JsonNode.DeepEquals(decoded, JsonNode.Parse((await File.ReadAllLinesAsync(exported))[1])));
        Assert.Equal(("good", null), ((string?)decoded["value"]!["Text"], plain["value"]));
        Assert.Equal((string?)plain["base64"], (string?)decoded["base64"]);
        Assert.Matches("put back\tpage/shown\tcopy\t.*\\s+to: .*\"good\".*\\s+bad: .*\"bad\"", listed);
        Assert.StartsWith("bad|bad", await page.Read(), StringComparison.Ordinal);
    }

    private async Task<string> BackUpAsync()
    {
        var path = _silo.NewPath();
        await _silo.SucceedAsync("backup", path);
        return path;
    }

    private async Task<string> TypeOfAsync(string prefix) =>
        ((string)(await _silo.LinesAsync(prefix))[0]["grain"]!).Split('/')[0];
}
