using System.Net;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Journaling.Json;
using Orleans.Replication.Cli;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>Runs a <see cref="Setup"/> on loopback. Adds only what the guides leave to the application: ports, folders and limits.</summary>
internal sealed class ShopSilos(OtherStore store, int count = 1) : IAsyncDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("shop-");
    private readonly string _token = $"{Guid.NewGuid()}";
    private readonly int[] _ports = FreePorts.Take(count);
    private readonly WebApplication?[] _apps = new WebApplication?[count];

    public IGrainFactory Grains => _apps[0]!.Services.GetRequiredService<IGrainFactory>();

    public IStoreMoves Moves => _apps[0]!.Services.GetRequiredService<IStoreMoves>();

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    public Task StartAsync(Setup setup) => Task.WhenAll(Enumerable.Range(0, count).Select(silo => StartAsync(setup, silo)));

    public async Task RestartOneAtATimeAsync(Setup setup)
    {
        for (var silo = 0; silo < count; silo++)
        {
            await StopAsync(silo);
            await StartAsync(setup, silo);
        }
    }

    public Task StopAsync() => Task.WhenAll(Enumerable.Range(0, count).Select(StopAsync));

    public async Task<IReadOnlyList<StoreRehearsal>> RehearseAsync(Setup setup)
    {
        await using var app = Build(setup, 0);
        var results = await StoreRehearsal.RunAsync(app, Token);
        Assert.Empty(_folder.GetFileSystemInfos());
        return results;
    }

    /// <summary>Runs <c>orleans-replication stores</c>, and returns its exit code.</summary>
    public async Task<int> RunStoresAsync(params string[] arguments)
    {
        var file = Path.Combine(_folder.FullName, "token");
        await File.WriteAllTextAsync(file, _token, Token);
        await using var output = new StringWriter();
        var code = await new Tool { Output = output, Error = output, ProcessTerminationTimeout = null }
            .RunAsync(["stores", .. arguments, "--at", $"127.0.0.1:{_ports[0]}", "--token-file", file]);
        TestContext.Current.TestOutputHelper!.WriteLine(output.ToString());
        return code;
    }

    /// <summary>Waits until each move is complete, or has stopped for an expected reason. Returns the latter.</summary>
    public async Task<List<StoreMoveStatus>> AwaitMovesAsync(Func<StoreMoveStatus, bool>? isExpected = null)
    {
        List<StoreMoveStatus> open = [];
        var last = "";
        await Eventually.PollAsync(HaveEndedAsync, "the moves to end", Token, Patience);
        return open;

        async Task<bool> HaveEndedAsync(CancellationToken token)
        {
            try
            {
                var moves = await Moves.GetStatusAsync(token);
                open = [.. moves.Where(move => move.Phase != StoreMovePhase.Complete)];
            }
            catch (ReplicationUnavailableException)
            {
                return false;
            }

            var text = string.Join('\n', open.Select(move => $"{move.Name} {move.Phase}: {move.Summary} {string.Join(' ', move.Examples)}"));
            if (text != last)
                TestContext.Current.TestOutputHelper!.WriteLine(last = text);
            return open.All(move => isExpected?.Invoke(move) == true);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _folder.Delete(recursive: true);
    }

    private async Task StartAsync(Setup setup, int silo)
    {
        var app = Build(setup, silo);
        try
        {
            await app.StartAsync(Token).WaitAsync(Eventually.StartLimit, Token);
            _apps[silo] = app;
        }
        catch (Exception)
        {
            await app.DisposeAsync();
            throw;
        }
    }

    private async Task StopAsync(int silo)
    {
        await using var app = Interlocked.Exchange(ref _apps[silo], null);
        await (app?.StopAsync(CancellationToken.None) ?? Task.CompletedTask);
    }

    private WebApplication Build(Setup setup, int number)
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(web => web.Listen(IPAddress.Loopback, 0));
        builder.Logging.AddProvider(TestLog.Instance);
        builder.Configuration["ConnectionStrings:orleans"] = store.ConnectionString;
        builder.Configuration["Silos"] = string.Join(',', _ports.Select(port => $"127.0.0.1:{port}"));
        (builder.Configuration["AdminToken"], builder.Configuration["ClusterSecret"]) = (_token, $"secret-{_token}");
        builder.UseOrleans(silo =>
        {
            silo.FoundFreely();
            var port = FreePorts.Take(1)[0];
            if (!setup.ToString().Contains("Raft", StringComparison.Ordinal))
                silo.UseDevelopmentClustering(new IPEndPoint(IPAddress.Loopback, port));
            else
                silo.AddRaftJournalStorageAsDefault().UseJsonJournalFormat(new DefaultJsonTypeInfoResolver());
            silo.ConfigureEndpoints(IPAddress.Loopback, port, gatewayPort: 0)
                .Configure<ClusterOptions>(options => options.ClusterId = options.ServiceId = "shop")
                .Configure<ReminderOptions>(options => options.MinimumReminderPeriod = TimeSpan.FromSeconds(1))
                .Configure<GrainDirectoryOptions>(options => options.CacheSize = 1000)
                .Configure<TransactionalStateOptions>(options => options.LockTimeout = options.LockAcquireTimeout = Patience)
                .Configure<RaftReplicationOptions>(options =>
                {
                    (options.DataDirectory, options.Voters) = (Path.Combine(_folder.FullName, $"{number}"), count);
                    options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{_ports[number]}"];
                    options.ReadTimeout = options.ProposalTimeout = TimeSpan.FromSeconds(20);
                })
                .AddStateStorageBasedLogConsistencyProvider(Shop.Snapshots)
                .AddMemoryStreams(Shop.Streams, streams => streams.ConfigurePartitioning(1));
        });
        setup.Compile()(builder);
        return builder.Build();
    }
}
