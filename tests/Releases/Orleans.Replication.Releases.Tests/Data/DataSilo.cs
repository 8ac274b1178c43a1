using System.Diagnostics;
using System.Net;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Journaling.Json;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.TestSupport;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>
/// Two clusters of one silo with every provider: one with a single group, and one with shards and small commands.
/// </summary>
public sealed class DataClusters : IAsyncLifetime
{
    internal DataSilo Plain { get; } = new(shards: 0);

    internal DataSilo Sharded { get; } = new(shards: 2);

    public async ValueTask InitializeAsync() => await Task.WhenAll(Plain.StartAsync(), Sharded.StartAsync());

    public async ValueTask DisposeAsync()
    {
        await Plain.DisposeAsync();
        await Sharded.DisposeAsync();
    }
}

internal sealed class DataSilo(int shards) : IAsyncDisposable
{
    private const string Token = "token-of-the-data-tests";

    private readonly string _folder = Directory.CreateTempSubdirectory("orleans-replication-").FullName;
    private readonly int[] _ports = FreePorts.Take(3);
    private IHost _host = null!;

    /// <summary>Changes the silo after all providers are added.</summary>
    public Action<ISiloBuilder>? More { get; set; }

    public IGrainFactory Grains => Get<IGrainFactory>();

    /// <summary>The options that lead the tool to this silo.</summary>
    public string[] At => ["--at", $"127.0.0.1:{_ports[0]}", "--token-file", Path.Combine(_folder, "token")];

    private string Service => $"service-{shards}";

    /// <summary>Starts the tool as a process, with pipes.</summary>
    public static Process StartTool(string[] arguments, long? heapBytes = null)
    {
        var start = new ProcessStartInfo(
            "dotnet", [Path.Combine(AppContext.BaseDirectory, "orleans-replication.dll"), .. arguments]);
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        if (heapBytes is not null)
            start.Environment["DOTNET_GCHeapHardLimit"] = $"{heapBytes:X}";
        return Process.Start(start)!;
    }

    /// <summary>Runs the tool as a process, and returns its output.</summary>
    public static async Task<string> PipeAsync(string input, params string[] arguments)
    {
        using var tool = StartTool(arguments);
        var (output, errors) = (tool.StandardOutput.ReadToEndAsync(), tool.StandardError.ReadToEndAsync());
        await tool.StandardInput.WriteAsync(input);
        tool.StandardInput.Close();
        await tool.WaitForExitAsync();
        Assert.True(tool.ExitCode == 0, await errors);
        return await output;
    }

    public T Get<T>() where T : notnull => _host.Services.GetRequiredService<T>();

    public T Get<T>(string name) where T : notnull => _host.Services.GetRequiredKeyedService<T>(name);

    public string NewPath() => Path.Combine(_folder, $"{Guid.NewGuid():N}");

    public string Save(params IEnumerable<string> lines)
    {
        var path = NewPath();
        File.WriteAllLines(path, lines);
        return path;
    }

    public Task<string> SucceedAsync(params string[] arguments) => Tool.SucceedAsync([.. arguments, .. At]);

    public async Task FailAsync(int exitCode, string message, params string[] arguments)
    {
        var (found, text) = await Tool.RunAsync([.. arguments, .. At]);
        Assert.True(found == exitCode && text.Contains(message, StringComparison.Ordinal), $"Expected '{message}', got {found}: {text}");
    }

    /// <summary>Exports the grains with a key prefix, and returns the file.</summary>
    public async Task<string> ExportAsync(string prefix)
    {
        var path = NewPath();
        await SucceedAsync("export", path, "--prefix", prefix);
        return path;
    }

    /// <summary>Returns the lines of the grains with a key prefix.</summary>
    public async Task<List<JsonObject>> LinesAsync(string prefix) =>
        [.. (await File.ReadAllLinesAsync(await ExportAsync(prefix)))[1..^1].Select(line => JsonNode.Parse(line)!.AsObject())];

    public async Task StartAsync()
    {
        await File.WriteAllTextAsync(Path.Combine(_folder, "token"), Token);
        var (builder, group) = (Host.CreateEmptyApplicationBuilder(null), shards == 0 ? "default" : "set");
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = (Service, Service));
            silo.ConfigureEndpoints(IPAddress.Loopback, _ports[1], _ports[2]).FoundFreely();
            silo.AddRaftReplication(options =>
            {
                (options.DataDirectory, options.AdminToken, options.AccessToken) =
                    (Path.Combine(_folder, "data"), Token, "access-" + Token);
                options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{_ports[0]}"];
                options.ProposalTimeout = options.ReadTimeout = TimeSpan.FromSeconds(30);
                if (shards > 0)
                    (options.Shards[group], options.MaxCommandBytes) = (new() { Count = shards, Replicas = 1 }, 256 << 10);
            });
            silo.UseRaftClustering().UseTransactions().UseRaftReminderService(options => options.Group = group);
            silo.AddRaftGrainStorage("plain", options => options.Group = group);
            silo.AddRaftLogConsistencyProvider("events", options => options.Group = group);
            silo.AddRaftTransactionalStateStorageAsDefault(options => options.Group = group);
            silo.AddRaftJournalStorageAsDefault(options => options.Group = group);
            silo.Configure<JsonJournalOptions>(
                options => options.SerializerOptions.TypeInfoResolver = new DefaultJsonTypeInfoResolver());
            More?.Invoke(silo);
        });
        _host = builder.Build();
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        await _host.StartAsync(limit.Token);
        while ((await Tool.RunAsync(["usage", .. At])).ExitCode != 0)
            await Task.Delay(200, limit.Token);
    }

    public async Task RestartAsync()
    {
        if (Get<IHostApplicationLifetime>().ApplicationStarted.IsCancellationRequested)
            await _host.StopAsync();
        await ((IAsyncDisposable)_host).DisposeAsync();
        await StartAsync();
    }

    /// <summary>Starts a client, which has no settings for the shards.</summary>
    public async Task<IHost> ConnectAsync()
    {
        var host = TestHosts.Client(client => client.UseLocalhostClustering(_ports[2], Service, Service)
            .AddRaftReplication(options =>
            (options.Seeds, options.AccessToken) = ([$"127.0.0.1:{_ports[0]}"], "access-" + Token)));
        await host.StartAsync();
        return host;
    }

    public async ValueTask DisposeAsync()
    {
        await _host.StopAsync();
        await ((IAsyncDisposable)_host).DisposeAsync();
        Directory.Delete(_folder, recursive: true);
    }
}

public interface IPageGrain : IGrainWithStringKey
{
    Task Write(string text);

    Task<string> Read();
}

/// <summary>Uses its state at its activation, so it cannot be activated while the record is unreadable.</summary>
[GrainType("page")]
public sealed class PageGrain(
    [PersistentState("text", "plain")] IPersistentState<Note> stored,
    [ReplicatedState("copy")] IReplicatedState<Note> replicated,
    [ReplicatedState("odd")] IReplicatedState<Odd> odd) : Grain, IPageGrain
{
    public override Task OnActivateAsync(CancellationToken cancellationToken) => Task.FromResult(stored.State);

    public async Task Write(string text)
    {
        stored.State.Text = text;
        await stored.WriteStateAsync();
        await replicated.WriteAsync(new Note { Text = text });
        await odd.WriteAsync(new Odd(text.Length));
    }

    public async Task<string> Read() =>
        $"{stored.State.Text}|{(await replicated.ReadAsync()).Text}|{(await odd.ReadAsync()).Hidden()}";
}

public interface IShelfGrain : IGrainWithStringKey
{
    Task Add(string text);

    Task Clear();

    Task Fill(int count);

    Task<string> Read();
}

[GrainType("shelf")]
public sealed class ShelfGrain(
    [ReplicatedState("notes")] IReplicatedDictionary<string, Note> notes,
    [ReplicatedState("jobs")] IReplicatedQueue<Note> jobs) : Grain, IShelfGrain
{
    public async Task Add(string text)
    {
        await notes.SetAsync(text, new() { Text = text }, timeToLive: text.Length > 3 ? TimeSpan.FromDays(1) : null);
        await jobs.EnqueueAsync(new() { Text = text });
    }

    public Task Clear() => notes.ClearAsync().AsTask();

    public async Task Fill(int count)
    {
        foreach (var some in Enumerable.Range(0, count).Chunk(200))
            await notes.SetManyAsync(some.ToDictionary(number => $"{number:D200}", _ => new Note()));
    }

    public async Task<string> Read() =>
        $"{await notes.CountAsync()} {(await notes.TryGetValueAsync("one"))?.Value.Text} {await jobs.CountAsync()} {(await jobs.PeekAsync()).Text}";
}

public interface ICarefulGrain : IGrainWithStringKey
{
    /// <returns>True if the record existed at the activation.</returns>
    Task<bool> Clear();
}

[GrainType("careful")]
public sealed class CarefulGrain([PersistentState("text", "plain")] IPersistentState<Note> stored) : Grain, ICarefulGrain
{
    private bool _existed;

    public override Task OnActivateAsync(CancellationToken cancellationToken) => Task.FromResult(_existed = stored.RecordExists);

    public async Task<bool> Clear()
    {
        await stored.ClearStateAsync();
        return _existed;
    }
}

public interface IOrderGrain : IGrainWithIntegerKey
{
    Task<int> CountNotes();
}

[GrainType("order")]
public sealed class OrderGrain([PersistentState("order", "plain")] IPersistentState<OrderState> stored) : Grain, IOrderGrain
{
    public Task<int> CountNotes() => Task.FromResult(stored.State.Notes.Length);
}

[GenerateSerializer, Alias("order-state")]
public sealed class OrderState
{
    [Id(0)] public int Count { get; set; }

    [Id(1)] public TimeSpan Due { get; set; }

    [Id(2)] public Note[] Notes { get; set; } = [];
}

public interface ITicketGrain : IGrainWithGuidCompoundKey
{
    Task<string> Read();
}

[GrainType("ticket")]
public sealed class TicketGrain([PersistentState("text", "plain")] IPersistentState<Note> stored) : Grain, ITicketGrain
{
    public Task<string> Read() => Task.FromResult(stored.State.Text);
}

/// <summary>A state that has no JSON: its property never ends.</summary>
[GenerateSerializer, Alias("odd")]
public sealed class Odd(int hidden)
{
    [Id(0)] private readonly int _hidden = hidden;

    public Odd Next => new(_hidden + 1);

    public int Hidden() => _hidden;
}
