using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Hosting;
using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>A silo with a provider of every kind.</summary>
public sealed class KindsSilo : IAsyncLifetime
{
    internal DataSilo Silo { get; } = Create();

    public async ValueTask InitializeAsync() => await Silo.StartAsync();

    public ValueTask DisposeAsync() => Silo.DisposeAsync();

    internal static DataSilo Create(Action<RaftReplicationOptions>? configure = null) => new(shards: 0)
    {
        More = silo =>
        {
            silo.Services.Configure<RaftReplicationOptions>(options => configure?.Invoke(options));
            foreach (var sample in KindSample.All)
                sample.AddProvider(silo.Services);
        },
    };
}

/// <summary>Takes every kind of data through every act of an operator, and checks the result as an application.</summary>
[Trait("Takes", "medium")]
public sealed class KindContractTests(KindsSilo shared) : IClassFixture<KindsSilo>
{
    private readonly DataSilo _silo = shared.Silo;

    public static TheoryData<string> Kinds => [.. RecordLayout.All.Select(kind => kind.Kind)];

    [Fact]
    public void Each_table_is_a_kind_or_declared_as_cluster_data()
    {
        var tables = _silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).Tables.Select(table => table.Name);

        Assert.Equal(DataKinds.All.Select(kind => kind.Table).Distinct().Concat(BuiltInTables.ClusterData).Order(), tables.Order());
    }

    /// <summary>The code of 1cef55b has written both files, from the samples.</summary>
    [Fact]
    public async Task Keys_and_exports_are_those_of_the_last_release()
    {
        var stored = Path.Combine(AppContext.BaseDirectory, "Stored", "kinds");
        var recorded = (await File.ReadAllLinesAsync($"{stored}.jsonl"))[1..^1].Select(line => JsonNode.Parse(line)!.AsObject()).ToList();

        await _silo.SucceedAsync("import", $"{stored}.jsonl");

        using var pin = _silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).Pin();
        Assert.Equal(
            await File.ReadAllLinesAsync($"{stored}.keys"),
            from table in pin.Tables
            from row in pin.Table(table).Scan(default)
            where row.Key.Span.IndexOf("recorded"u8) >= 0
            select $"{table} {Convert.ToHexString(row.Key.Span)}");

        // That release left out the bytes of a binary value if its JSON gave them.
        var exported = await _silo.LinesAsync("recorded");
        foreach (var (_, line) in recorded.Zip(exported).Where(pair => pair.First["base64"] is null && pair.Second["check"] is not null))
            line.Remove("base64");
        Assert.Equal(recorded.Select(Content), exported.Select(Content));
        foreach (var provider in recorded.Select(line => (string)line["provider"]!).Distinct())
            Assert.Equal("12", await KindSample.Of(DataNames.KindOf(provider)).ReadAsync(_silo, "recorded"));

        static string Content(JsonObject line) => string.Join(
            ' ', "provider grain name part parts value base64 frame".Split(' ').Select(field => line[field]?.ToJsonString()));
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task An_entry_in_use_is_listed_exported_overwritten_put_deleted_and_imported(string kind)
    {
        var (sample, key) = (KindSample.Of(kind), $"acts-{kind}");
        await sample.AddAsync(_silo, key, "1");
        await sample.ReadAsync(_silo, key);
        var listed = await ListAsync();
        Assert.Equal(sample.Provider, listed.Provider);
        Assert.Contains($"\"{sample.Provider}\"", await _silo.SucceedAsync("usage", "--json"), StringComparison.Ordinal);
        var file = await _silo.ExportAsync(key);
        await _silo.FailAsync(1, "exist already", "import", file);

        await BringBackAsync(_ => ["import", file, "--overwrite"]);
        await BringBackAsync(etag => ["state", "put", file, "--etag", $"{etag}"]);

        await _silo.SucceedAsync("state", "delete", $"{listed.Grain}", "--etag", $"{(await ListAsync()).Version}");
        Assert.Equal("", await sample.ReadAsync(_silo, key));
        await _silo.SucceedAsync("import", file, "--overwrite");
        await sample.AddAsync(_silo, key, "3");
        Assert.Equal("13", await sample.ReadAsync(_silo, key));

        ValueTask<ListedState> ListAsync() => _silo.Get<IStateListing>().ListAsync(new StateFilter { KeyPrefix = key }).SingleAsync();

        async Task BringBackAsync(Func<long, string[]> command)
        {
            await sample.AddAsync(_silo, key, "2");
            Assert.Equal("12", await sample.ReadAsync(_silo, key));
            var before = (await ListAsync()).Version;
            await _silo.SucceedAsync(command(before));
            Assert.True((await ListAsync()).Version > before);
            Assert.Equal("1", await sample.ReadAsync(_silo, key));
        }
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Entries_in_use_are_deleted_by_type_and_prefix(string kind)
    {
        var (sample, prefix) = (KindSample.Of(kind), $"bulk-{kind}-a");
        string[] keys = [prefix, $"{prefix}1", $"bulk-{kind}-b"];
        foreach (var key in keys)
            await sample.AddAsync(_silo, key, "1");
        var type = (await _silo.Get<IStateListing>().ListAsync(new StateFilter { KeyPrefix = prefix }).FirstAsync()).Grain.Type;

        var printed = await _silo.SucceedAsync("state", "delete-all", "--type", $"{type}", "--prefix", prefix, "--yes");

        Assert.Contains($"{sample.Provider}: 2", printed, StringComparison.Ordinal);
        using (var pin = _silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).Pin())
        {
            Assert.DoesNotContain(
                pin.Table(DataKinds.Of(kind)!.Table).Scan(default),
                row => row.Key.Span.IndexOf(System.Text.Encoding.UTF8.GetBytes(prefix)) >= 0);
        }

        Assert.Equal(["", "", "1"], await Task.WhenAll(keys.Select(key => sample.ReadAsync(_silo, key))));
    }

    [Fact]
    public async Task A_deletion_by_type_shows_its_counts_and_needs_a_yes()
    {
        // More than a batch, and several pages of a scan.
        const int Count = 9000;
        string[] command = ["state", "delete-all", "--type", "trial"];
        var grains = Enumerable.Range(0, Count).Select(key => $"trial/{key}").Append("trials/1").Append("tria/l1");
        await _silo.SucceedAsync("import", _silo.Save(grains
            .Select(grain => $$"""{"provider":"storage/plain","grain":"{{grain}}","name":"x","value":{} }""")
            .Append("""{"provider":"storage/plain","grain":"trial/cleared","name":"x","cleared":true}""")));

        await _silo.FailAsync(2, "--prefix is empty", [.. command, "--prefix", "", "--yes"]);
        await _silo.FailAsync(2, "not a grain type of the application", "state", "delete-all", "--type", "sys.stream", "--yes");
        await _silo.FailAsync(0, "No entry", [.. command, "--name", "y"]);
        await _silo.FailAsync(0, "No entry", [.. command, "--provider", "reminders"]);
        using (var unconfirmed = DataSilo.StartTool([.. command, .. _silo.At]))
        {
            unconfirmed.StandardInput.Close();
            Assert.Matches(
                @"(?s)storage/plain: 9\D?000, and the records of 1 cleared.*Nothing was changed",
                await unconfirmed.StandardError.ReadToEndAsync());
        }

        var result = JsonNode.Parse(await DataSilo.PipeAsync("y\n", [.. command, "--json", .. _silo.At]))!;

        Assert.Equal((Count, false), ((int)result["deleted"]!, (bool)result["mayBeActive"]!));
        await _silo.FailAsync(0, "No entry", command);
        foreach (var type in (string[])["trials", "tria"])
            Assert.Equal(1, await _silo.Get<IStateListing>().ListAsync(GrainType.Create(type)).CountAsync());
    }

    [Fact]
    public async Task A_put_that_cannot_read_its_new_etag_reports_that_it_has_stored()
    {
        const string Line = """{"grain":"digits/unread","name":"text","value":{"Text":"1"}}""";
        var request = new ImportRequest { Writes = true, Etag = 0, Lines = Google.Protobuf.ByteString.CopyFromUtf8(Line) };
        var (services, map) = (_silo.Get<IServiceProvider>(), (await _silo.Get<StateListing>().OpenAsync(default)).Map);
        var reader = new EntryReader(map, (_, _, _) => throw new ReplicationUnavailableException("Nothing was written."));
        var writer = new EntryWriter(reader, _silo.Get<DataRoutes>(), 1 << 20, TimeProvider.System);
        var entries = await new LineDecoder(map, request, writer.MaxBytes, services).DecodeAsync(default);
        var changes = new EntryChanges(new(map, services), _silo.Get<DataRoutes>(), services);

        var error = await Record.ExceptionAsync(() => EntryPut.RunAsync(new(request, reader, writer, changes, services), entries, default));

        Assert.Contains("was stored, but", error?.Message, StringComparison.Ordinal);
        Assert.Equal("1", await KindSample.Of("storage").ReadAsync(_silo, "unread"));
    }

    [Fact]
    public async Task All_kinds_are_moved_fenced_backed_up_and_restored()
    {
        string[] keys = ["far-a", "far-b", "far-c"];
        var samples = RecordLayout.All.Select(kind => (Kind: kind, Sample: KindSample.Of(kind.Kind))).ToList();
        var names = samples.Select(one => one.Kind.CatalogNameOf(one.Sample.Provider)).Distinct().ToList();
        await using var silo = KindsSilo.Create();
        await silo.StartAsync();
        await AddAsync(silo, "1");

        await MoveAsync("--shards", "2", "--replicas", "1");
        await AddAsync(silo, "12");
        await MoveAsync("--shards", "1", "--replicas", "1");
        Assert.Empty(silo.Get<IOptions<RaftReplicationOptions>>().Value.Shards);
        Assert.Throws<ReplicationConfigurationException>(() => silo.Get<IReplicationGroup>("default-1")
            .GetState(new StateReference<Note>(GrainId.Create("sample", keys[0]), "state", "default-1")));
        var former = silo.Get<IGroupClient>(ReplicationGroups.Default);
        foreach (var (kind, sample) in samples)
        {
            var scan = new RecordScan(kind.Table, [RecordRange.Prefix(kind.PrefixOf(sample.Provider))]);
            await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await former.ScanAsync(scan, default).FirstAsync());
            Assert.Empty((await former.ScanAsync(scan with { PastFences = true }, default).FirstAsync()).Records);
        }

        var (backup, exported) = (silo.NewPath(), silo.NewPath());
        await silo.SucceedAsync("backup", backup);
        await Tool.SucceedAsync("export", exported, "--from", backup);
        await _silo.SucceedAsync("import", exported);
        await AddAsync(_silo, "123");
        await using var restored = KindsSilo.Create(options => options.RestoreFrom = backup);
        await restored.StartAsync();
        await AddAsync(restored, "124");

        async Task MoveAsync(params string[] target)
        {
            foreach (var name in names)
                await silo.SucceedAsync(["move", name, .. target, "--yes", "--no-wait"]);
            foreach (var name in names)
                Assert.DoesNotContain(
                    "Nothing was written", await silo.SucceedAsync(["move", name, .. target, "--yes"]), StringComparison.Ordinal);
            Assert.Equal(keys.Length * samples.Count, (await silo.LinesAsync("far")).Count(line => line["part"] is null));
        }

        Task AddAsync(DataSilo target, string expected) => Task.WhenAll(samples.SelectMany(_ => keys, async (one, key) =>
        {
            await one.Sample.AddAsync(target, key, expected[^1..]);
            Assert.Equal((one.Kind.Kind, expected), (one.Kind.Kind, await one.Sample.ReadAsync(target, key)));
        }));
    }
}
