using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Rpc;

/// <summary>All secrets of a running cluster are changed, as docs/operate/security.md describes.</summary>
public sealed class SecretChangeTests : IDisposable
{
    private const string Old = "the old value of the ";
    private const string New = "the new value of the ";

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(3);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait("Takes", "long")]
    public async Task Both_values_are_valid_until_the_previous_one_is_removed()
    {
        // A silo with the new secret joins one that knows only the old secret.
        await using var unchanged = await StartAsync(0, names: 0, Old);
        await using var changed = await StartAsync(1, names: 0, New, Old);
        Assert.Equal((3, 0), (await CountAcceptingAsync(unchanged, Old), await CountAcceptingAsync(unchanged, New)));
        Assert.Equal((3, 3), (await CountAcceptingAsync(changed, Old), await CountAcceptingAsync(changed, New)));

        // A silo that knows only the old secret finds the cluster through the changed one.
        await using (var late = await StartAsync(2, names: 1, Old))
            Assert.True(unchanged.Group.IsMember(late.Replication.PeerId));

        await WriteAsync(changed, Old, null, 1);
        await WriteAsync(unchanged, New, Old, 2);

        await changed.StopAsync();
        await using var finished = await StartAsync(1, names: 0, New);
        Assert.Equal((0, 3), (await CountAcceptingAsync(finished, Old), await CountAcceptingAsync(finished, New)));
        Assert.Equal(2, await finished.Grains.GetGrain<IVaultGrain>("vault").GetAsync());
    }

    [Theory]
    [InlineData("PreviousAccessToken", "is also a value of AdminToken")]
    [InlineData("PreviousJoinToken", "is set without JoinToken")]
    public async Task A_previous_value_gives_no_other_rights(string option, string reason)
    {
        await using var silo = TestSilo.Create(
            builder => builder.UseRaftClustering().AddRaftReplication(options =>
                (options.DataDirectory, options.AdminToken, options.AccessToken) = (_folder.Path, New + "admin", New + "access")),
            ($"Orleans:Replication:{option}", New + "admin"));

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => silo.StartAsync(Cancelled));

        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
    }

    /// <summary>Returns how many of the three secrets a silo accepts from a caller that has one value, as a release does.</summary>
    private static async Task<int> CountAcceptingAsync(TestSilo silo, string value)
    {
        await using var caller = new Libp2pTransport(new Libp2pHost(new Libp2pOptions()));
        var peer = silo.Replication.PeerId;
        await caller.PrepareAsync(peer, silo.Replication.GetAddresses(peer), Cancelled);
        return await AskAsync<AdminResponse>("admin", new AdminRequest { Status = new() })
            + await AskAsync<AccessResponse>("access", new AccessRequest())
            + await AskAsync<JoinReply>("secret", new JoinRequest { Introduces = true });

        async Task<int> AskAsync<TResponse>(string name, Google.Protobuf.IMessage request)
            where TResponse : class, IRpcResponse<TResponse>, new()
        {
            await using var exchange = await caller.OpenAsync<TResponse>(peer, Cancelled);
            var response = await exchange.AskAsync(value + name, new Hello { Version = Hello.CurrentVersion, Cluster = "test" }, request, Cancelled);
            return response.Failure?.Kind == FailureKind.NotAllowed ? 0 : 1;
        }
    }

    private static async Task WriteAsync(TestSilo seed, string value, string? previous, int amount)
    {
        using var host = TestHosts.Client(client => client
            .Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("test", "test"))
            .UseLibp2pTransport(options => (options.Seeds, options.AccessToken, options.PreviousAccessToken) =
                ([.. seed.Replication.GetAddresses(seed.Replication.PeerId)], value + "access", previous is null ? null : previous + "access")));
        await host.StartAsync(Cancelled);
        await host.Services.GetRequiredService<IGrainFactory>().GetGrain<IVaultGrain>("vault").SetAsync(amount);
        await host.StopAsync(Cancelled);
    }

    private async Task<TestSilo> StartAsync(int index, int names, string value, string? previous = null)
    {
        var silo = TestSilo.Create(builder => builder.UseRaftClustering().AddRaftGrainStorageAsDefault().UseLibp2pTransport().AddRaftReplication(options =>
        {
            (options.DataDirectory, options.Voters) = (_folder.Sub($"silo{index}"), 1);
            (options.ListenAddresses, options.Discovery) = ([$"/ip4/127.0.0.1/tcp/{_ports[index]}"], [$"127.0.0.1:{_ports[names]}"]);
            (options.ClusterSecret, options.AdminToken, options.AccessToken) = (value + "secret", value + "admin", value + "access");
            if (previous is not null)
            {
                (options.PreviousClusterSecret, options.PreviousAdminToken, options.PreviousAccessToken) =
                    (previous + "secret", previous + "admin", previous + "access");
            }
        }));
        await silo.StartAsync(Cancelled);
        return silo;
    }
}
