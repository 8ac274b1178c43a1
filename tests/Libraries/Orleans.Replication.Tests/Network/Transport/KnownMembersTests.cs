using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Tests.Network.Transport;

public sealed class KnownMembersTests
{
    [Fact]
    public void A_client_still_learns_new_members_after_many_were_replaced()
    {
        var members = new KnownMembers([NewMember()]);
        for (var rollout = 0; rollout < 40; rollout++)
        {
            string[] reported = [NewMember(), NewMember(), NewMember()];

            members.Learn(reported);

            var first = members.InOrder().Take(reported.Length).Select(member => member.Peer);
            Assert.Equal(reported.Select(address => address.Split('/')[^1]).Order(), first.Order());
        }

        Assert.InRange(members.InOrder().Count, 4, 65);
    }

    private static string NewMember()
    {
        using var identity = PeerIdentity.Generate();
        return $"/ip4/127.0.0.1/tcp/4001/p2p/{identity.PeerId}";
    }
}
