using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>The key of a silo that was removed, in the hands of somebody who has its old disk. Real silos, and a real libp2p host with the key.</summary>
[Trait("Takes", "long")]
public sealed class RemovedSiloTests
{
    private const string Group = ReplicationGroups.Default;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task The_key_of_a_removed_silo_has_no_rights_after_its_removal_and_after_restarts()
    {
        await using var silos = new ThreeSilos();
        await silos.InitializeAsync();
        using var key = PeerIdentity.LoadOrCreate(Path.Combine(silos.Folder(2), "identity.key"));
        var at = Multiaddr.Parse(silos[0].Replication.GetAddresses(silos[0].Replication.PeerId)[0]);
        await using var thief = new Libp2pHost(new Libp2pOptions { Identity = key, IdentifyOnConnect = false });
        await thief.StartAsync(Cancelled);
        var connection = await thief.ConnectAsync(at, Cancelled);
        Assert.Equal(AdminResponse.KindOneofCase.Status, (await AskAsync(thief, at, string.Empty, new AdminRequest { Status = new StatusRequest() })).KindCase);

        await silos[1].Services.GetRequiredService<ReplicationManager>().RemoveMemberAsync(Group, key.PeerId.ToString(), Cancelled);

        await Wait.UntilAsync(
            "the silo has committed the removal", () => Task.FromResult(!silos[0].Group.IsMember(key.PeerId.ToString())));
        await Wait.UntilAsync("the open connection is closed", () => Task.FromResult(connection.Closed.IsCancellationRequested));
        await RequireNoRightsAsync(thief, at);

        // The options still name the three silos.
        await silos.StopAsync(2);
        await silos.RestartAsync(0);
        await silos[0].Group.WaitForLeaderAsync(Cancelled);
        await RequireNoRightsAsync(thief, at);
        Assert.Equal(2, silos[0].Group.GetStatus().Members.Count);
    }

    private static async Task RequireNoRightsAsync(Libp2pHost thief, Multiaddr at)
    {
        foreach (var (group, request) in new (string, AdminRequest)[]
        {
            (string.Empty, new() { Status = new StatusRequest() }),
            (Group, new() { Status = new StatusRequest() }),
            (Group, new() { Backup = new BackupRequest { Stale = true } }),
            (Group, new() { Transfer = new TransferRequest() }),
            (Group, new() { Snapshot = new SnapshotRequest() }),
            (Group, new() { Member = new MemberRequest { Change = MemberChange.Remove, Member = at.PeerId.ToString() } }),
        })
        {
            AdminResponse? response = null;
            await Wait.UntilAsync("the silo answers", async () =>
            {
                try
                {
                    response = await AskAsync(thief, at, group, request);
                    return response is not { Failure.Kind: FailureKind.Unavailable };
                }
                catch (IOException)
                {
                    return false; // The silo has just restarted, or closed the connection.
                }
            });
            Assert.Equal(FailureKind.NotAllowed, response?.Failure?.Kind);
        }
    }

    private static async Task<AdminResponse> AskAsync(Libp2pHost caller, Multiaddr at, string group, AdminRequest request)
    {
        await caller.ConnectAsync(at, Cancelled);
        await using var exchange = await new Libp2pTransport(caller).OpenAsync<AdminResponse>(at.PeerId.ToString()!, Cancelled);
        return await exchange.AskAsync(null, new Hello { Version = Hello.CurrentVersion, Group = group }, request, Cancelled);
    }
}
