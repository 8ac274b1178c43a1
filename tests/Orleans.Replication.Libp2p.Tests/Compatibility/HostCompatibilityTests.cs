using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Compatibility;

/// <summary>Members that only programs of the first release use.</summary>
public sealed class HostCompatibilityTests
{
    [Fact]
    public async Task A_StreamHandler_serves_streams()
    {
        await using var server = await TestHost.StartAsync();
        await using var client = await TestHost.StartAsync();
        StreamHandler handler = TestHost.EchoAsync;
        server.SetStreamHandler(TestHost.Echo, handler);
        client.Knows(server);

        await using var stream = await client.NewStreamAsync(server.PeerId, TestHost.Echo);
        await stream.Output.WriteAsync("hello"u8.ToArray());

        Assert.Equal("hello"u8.ToArray(), await stream.Input.ReadExactlyAsync(5));
        Assert.Throws<ArgumentNullException>(() => server.SetStreamHandler(TestHost.Echo, (StreamHandler)null!));
    }

    [Fact]
    public async Task Too_many_streams_throw_a_StreamLimitExceededException()
    {
        await using var server = await TestHost.StartEchoAsync();
        await using var client = await TestHost.StartAsync(options => options.Yamux.MaxOutboundStreams = 1);
        client.Knows(server);
        await using var first = await client.NewStreamAsync(server.PeerId, TestHost.Echo);

        var error = await Assert.ThrowsAnyAsync<Libp2pException>(async () => await client.NewStreamAsync(server.PeerId, TestHost.Echo));

        Assert.Equal(1, Assert.IsType<StreamLimitExceededException>(error).Limit);
    }

    [Fact]
    public async Task A_peer_sees_the_key_and_the_signed_record_of_a_host()
    {
        await using var server = await TestHost.StartAsync();
        await using var client = await TestHost.StartAsync();
        client.Knows(server);

        var information = await client.IdentifyAsync(server.PeerId);

        Assert.Equal(server.PublicKey, information.PublicKey);
        Assert.Equal(server.PublicKey, Assert.Single(client.Connections).RemotePublicKey);
        Assert.Equal(server.PeerRecord.Addresses, information.PeerRecord!.Addresses);
    }

    [Fact]
    public void The_key_from_a_peer_id_verifies_the_signatures_of_the_peer()
    {
        using var identity = PeerIdentity.Generate();

        Assert.True(identity.PeerId.TryGetPublicKey(out var key));

        Assert.Equal((KeyType.Ed25519, identity.PeerId), (key.Type, PeerId.FromPublicKey(key)));
        Assert.True(key.Verify("data"u8, identity.Sign("data"u8)));
    }

    [Fact]
    public void An_empty_id_and_an_id_with_a_hash_contain_no_key()
    {
        Assert.True(PeerId.TryFromMultihash([0x12, 32, .. new byte[32]], out var hashed));
        Assert.False(hashed.TryGetPublicKey(out _));
        Assert.False(default(PeerId).TryGetPublicKey(out _));
    }
}
