using Orleans.Replication.Cluster.Discovery;

namespace Orleans.Replication.Tests.Cluster.Discovery;

public sealed class FounderAddressesTests
{
    [Fact]
    public void A_restored_silo_does_not_hide_the_address_that_another_list_has()
    {
        Offer restored = new() { Addresses = { "/new/p2p/a" }, Founders = new() { Members = { Listed("a"), Listed("b"), Listed("c") } } };
        Offer former = new() { Founders = new() { Members = { Listed("a", "/old/p2p/a"), Listed("b", "/old/p2p/b") } } };

        Assert.Equal(["/new/p2p/a"], FounderAddresses.Of("a", [former, restored]));
        Assert.Equal(["/old/p2p/b"], FounderAddresses.Of("b", [restored, former]));
        Assert.Empty(FounderAddresses.Of("c", [restored, former]));
    }

    private static Founder Listed(string peer, params string[] addresses) => new() { PeerId = peer, Addresses = { addresses } };
}
