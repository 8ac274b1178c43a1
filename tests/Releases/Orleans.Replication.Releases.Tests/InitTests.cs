using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Model;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.Tests.Silos;
using Orleans.Replication.TestSupport;

namespace Orleans.Replication.Releases.Tests;

/// <summary>The command <c>init</c> with real silos. The simulator has the races and the partitions.</summary>
[Trait("Takes", "medium")]
public sealed class InitTests : IAsyncDisposable
{
    private const string Secret = "what the silos of this test share";
    private const string Token = "the token of an administrator";

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(3);
    private readonly List<TestSilo> _silos = [];
    private readonly List<Task> _starts = [];
    private readonly CancellationTokenSource _ending = new();

    private string At => $"127.0.0.1:{_ports[0]}";

    [Fact]
    public async Task A_single_silo_fails_with_its_command_and_starts_once_after_it()
    {
        var data = FolderOf(0);
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => StartAsync(0, _ => { }));
        Assert.Equal(3, error.Message.Split('\n').Length);
        Assert.Matches("orleans-replication init --data \"?" + System.Text.RegularExpressions.Regex.Escape(data), error.Message);
        Assert.False(Directory.Exists(data));

        await Tool.SucceedAsync("init", "--data", data);
        await Tool.SucceedAsync("init", "--data", data);
        await StartAsync(0, _ => { });

        Assert.False(HasPermit(0));
        Assert.Equal(1, (await Tool.RunAsync("init", "--data", data)).ExitCode);
        await _silos[^1].StopAsync();
        foreach (var part in (string[])[Path.Combine("groups", "default"), "log"])
            Directory.Delete(Path.Combine(data, part), recursive: true);
        Directory.CreateDirectory(Path.Combine(data, "groups", "default"));
        await Tool.SucceedAsync("keygen", "--data", data);
        error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => StartAsync(0, _ => { }));
        Assert.Contains("orleans-replication init --data", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Procedure.Trait, "operate/clustering.md#the-first-start")]
    public async Task Silos_with_discovery_are_live_and_not_ready_until_init_proves_their_secret()
    {
        var start = StartAllAsync(options =>
        {
            options.Discovery = [.. _ports.Select(port => $"127.0.0.1:{port}")];
            options.ClusterSecret = Secret;
            options.Operators["viewer"] = new() { Role = OperatorRole.Reader, Token = Token };
        });
        await RequireWaitingAsync(start, $"orleans-replication init --at {At}");
        Assert.Equal(1, (await InitAsync("not the secret of these silos")).ExitCode);
        Assert.Equal(1, (await InitAsync(Token)).ExitCode);
        Assert.False(HasPermit(0));

        await RequireInitAsync(Secret);

        await RequireFoundedAsync(start);
        var (exitCode, text) = await InitAsync(Secret);
        Assert.True(exitCode == 1 && text.Contains("founded before", StringComparison.Ordinal), text);
    }

    [Fact]
    public async Task Peers_with_only_their_keys_wait_until_an_administrator_runs_init()
    {
        string[] peers = [.. _ports.Select((port, i) => $"/ip4/127.0.0.1/tcp/{port}/p2p/{TestMember.CreateIdentity(FolderOf(i))}")];
        var start = StartAllAsync(options =>
        {
            options.Peers = peers;
            options.CatchUpTimeout = TimeSpan.FromMilliseconds(100);
            options.Operators["ann"] = new() { Role = OperatorRole.Administrator, Token = Token };
        });
        await RequireWaitingAsync(start, "orleans-replication init --data");

        await RequireInitAsync(Token);

        await RequireFoundedAsync(start);
    }

    [Fact]
    public async Task Peers_with_keys_from_keygen_need_no_init()
    {
        List<string> peers = [];
        foreach (var (i, port) in _ports.Index())
            peers.Add($"/ip4/127.0.0.1/tcp/{port}/p2p/{(await Tool.SucceedAsync("keygen", "--data", FolderOf(i))).Trim()}");

        await RequireFoundedAsync(StartAllAsync(options => options.Peers = peers));
    }

    [Fact]
    public async Task Peers_with_RestoreFrom_wait_for_init()
    {
        var backup = _folder.Sub("monday.backup");
        await Tool.SucceedAsync("init", "--data", FolderOf(0));
        await StartAsync(0, options => options.AdminToken = Token);
        await Tool.SucceedAsync("backup", backup, "--at", At, "--token-file", await SaveAsync(Token));
        await _silos[0].DisposeAsync();
        _silos.Clear();
        Directory.Delete(FolderOf(0), recursive: true);
        string[] peers = [.. _ports.Select((port, i) => $"/ip4/127.0.0.1/tcp/{port}/p2p/{TestMember.CreateIdentity(FolderOf(i))}")];

        var start = StartAllAsync(options => (options.Peers, options.RestoreFrom, options.AdminToken) = (peers, backup, Token));

        await RequireWaitingAsync(start, "from the backup in RestoreFrom");
        await RequireInitAsync(Token);
        await RequireFoundedAsync(start);
        Assert.NotNull(Raft.Storage.GroupFolder.FindRestored(FolderOf(0), ReplicationGroups.Default));
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await Task.WhenAll(_starts).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Task.WhenAll(_silos.Select(silo => silo.DisposeAsync().AsTask()));
        _ending.Dispose();
        _folder.Dispose();
    }

    private static Task<HealthReport> CheckAsync(TestSilo silo, string tag) =>
        silo.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Tags.Contains(tag));

    private string FolderOf(int silo) => _folder.Sub($"silo{silo}");

    private bool HasPermit(int silo) => File.Exists(Path.Combine(FolderOf(silo), DataFolder.MayFound));

    private Task StartAllAsync(Action<RaftReplicationOptions> configure) =>
        Task.WhenAll(Enumerable.Range(0, _ports.Length).Select(silo => StartAsync(silo, configure)));

    private Task StartAsync(int number, Action<RaftReplicationOptions> configure)
    {
        var silo = TestSilo.Create(builder => builder.UseRaft(options =>
        {
            options.DataDirectory = FolderOf(number);
            options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{_ports[number]}"];
            options.RequireExistingCluster = true;
            configure(options);
        }));
        _silos.Add(silo);
        _starts.Add(Task.Run(() => silo.StartAsync(_ending.Token)));
        return _starts[^1];
    }

    private async Task<string> SaveAsync(string token)
    {
        await File.WriteAllTextAsync(_folder.Sub("token"), token);
        return _folder.Sub("token");
    }

    /// <summary>Runs the command of the manual.</summary>
    private async Task<(int ExitCode, string Text)> InitAsync(string token)
    {
        var step = Assert.Single(Procedure.Steps["operate/clustering.md#the-first-start"]);
        var command = step.Fill(("silo1.example.org:4001", At))[1..];
        return await Tool.RunAsync([.. command, "--token-file", await SaveAsync(token)]);
    }

    /// <summary>On a busy machine, a silo can be too slow to answer. The exit code 4 asks for a repeat.</summary>
    private Task RequireInitAsync(string token) => Eventually.HoldsAsync(
        async _ =>
        {
            var (exitCode, text) = await InitAsync(token);
            Assert.True(exitCode is 0 or 4, text);
            return exitCode == 0;
        },
        "init to succeed", TestContext.Current.CancellationToken, Eventually.StartLimit);

    private async Task RequireWaitingAsync(Task start, string advice)
    {
        foreach (var silo in _silos)
        {
            await Eventually.HoldsAsync(
                async _ => await CheckAsync(silo, "ready") is { Status: HealthStatus.Unhealthy } report
                    && report.Entries.Values.Any(entry => entry.Description?.Contains(advice, StringComparison.Ordinal) == true),
                $"a silo to advise '{advice}'", TestContext.Current.CancellationToken, Eventually.StartLimit);
            Assert.Equal(HealthStatus.Healthy, (await CheckAsync(silo, "live")).Status);
        }

        Assert.False(start.IsCompleted, $"The start has ended. {start.Exception}");
    }

    private async Task RequireFoundedAsync(Task start)
    {
        await start;
        Assert.Single(_silos.Select(silo => silo.Group.GetStatus().Incarnation).Distinct());
        await Eventually.TrueAsync("the permits to be deleted", () => !Enumerable.Range(0, _ports.Length).Any(HasPermit));
    }
}
