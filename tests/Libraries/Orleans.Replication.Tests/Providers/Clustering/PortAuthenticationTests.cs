using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>Orleans' two ports, with real sockets. The simulator has the refusals of clients.</summary>
public sealed class PortAuthenticationTests
{
    private const string AccessToken = "the-access-token-of-the-ports";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData("", true)]
    [InlineData("Orleans:Endpoints:SiloPort=11112", true)]
    [InlineData("Orleans:Replication:ListenAddresses:0=/ip4/127.0.0.1/tcp/4001", true)]
    [InlineData("Orleans:Replication:ListenAddresses:0=/ip4/0.0.0.0/tcp/4001", false)]
    [InlineData("Orleans:Replication:Discovery=127.0.0.1:4001", false)]
    [InlineData("Orleans:Replication:JoinToken=the-token-for-joining", false)]
    [InlineData("Orleans:Replication:GatewayToken=the-token-of-the-clients", false)]
    [InlineData("Orleans:Endpoints:AdvertisedIPAddress=192.0.2.1", false)]
    [InlineData("Orleans:Endpoints:GatewayListeningEndpoint=0.0.0.0:30000", false)]
    public void Only_a_single_silo_on_loopback_trusts_clients_without_a_token(string setting, bool trusts)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new() { Args = [setting] });
        builder.UseOrleans(silo => silo.AddRaftReplication().UseRaftClustering());
        using var services = builder.Services.BuildServiceProvider();

        var endPoints = services.GetRequiredService<IOptions<EndpointOptions>>().Value;

        Assert.Equal(trusts, services.GetRequiredService<SingleSilo>().TrustsClients(endPoints));
        Assert.True(!trusts || IPAddress.IsLoopback(endPoints.AdvertisedIPAddress));
    }

    [Fact]
    public async Task A_single_silo_without_settings_serves_a_plain_client_on_loopback()
    {
        using var folder = new TestFolder();
        var ports = FreePorts.Take(2);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(silo => silo
            .Configure<EndpointOptions>(options => (options.SiloPort, options.GatewayPort) = (ports[0], ports[1]))
            .AddRaftReplication(options => (options.DataDirectory, options.RequireExistingCluster) = (folder.Sub("silo"), false))
            .UseRaftClustering());

        await RunAsync(builder, _ => RunAsync(ClientOf(ports[1], _ => { }), async client =>
            Assert.Equal(new IPEndPoint(IPAddress.Loopback, ports[0]), Assert.Single(await HostsAsync(client)).Endpoint)));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Members_without_a_secret_and_a_client_exchange_large_messages_inside_the_TLS_of_the_application()
    {
        using var tls = new Tls();
        await using var cluster = await SiloCluster.CreateSteadyAsync(3, silo => SiloCluster.AdmitClients(silo
            .Configure<SiloConnectionOptions>(options =>
            {
                options.ConfigureSiloInboundConnection(tls.Accept);
                options.ConfigureSiloOutboundConnection(tls.Dial);
                options.ConfigureGatewayInboundConnection(tls.Accept);
            })));
        var client = await cluster.ConnectClientAsync(client => client
            .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, cluster.GatewayPort(0)))
            .UseGatewayToken(SiloCluster.GatewayToken)
            .Configure<ClientConnectionOptions>(options => options.ConfigureConnection(tls.Dial)));

        foreach (var bytes in (int[])[3 << 20, 1, 70_000])
        {
            RequestContext.Set("ballast", new byte[bytes]);
            var silos = Enumerable.Range(0, 3).Select(cluster.Address).ToArray();
            Assert.Equal(3, (await client.GetGrain<IManagementGrain>(0).GetRuntimeStatistics(silos)).Length);
        }

        Assert.True(client.ServiceProvider.GetRequiredService<ClientAuthentication>().IsRequired);
    }

    [Fact]
    public async Task A_client_uses_a_gateway_that_lacks_the_proof_unless_its_application_or_its_cluster_requires_it()
    {
        var ports = FreePorts.Take(2);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(silo => silo.UseLocalhostClustering(ports[0], ports[1], serviceId: "default", clusterId: "default"));

        await RunAsync(builder, async _ =>
        {
            await RunAsync(ClientOf(ports[1], WithAccess), async client => Assert.Single(await HostsAsync(client)));

            using var insisting = ClientOf(ports[1], client => WithAccess(client.UseGatewayToken(SiloCluster.GatewayToken))).Build();
            await Assert.ThrowsAsync<Runtime.Messaging.ConnectionFailedException>(() => insisting.StartAsync(Cancelled));

            using var informed = ClientOf(ports[1], WithAccess).Build();
            informed.Services.GetRequiredService<ClientAuthentication>().IsRequired = true;
            await Assert.ThrowsAsync<Runtime.Messaging.ConnectionFailedException>(() => informed.StartAsync(Cancelled));
        });

        static void WithAccess(IClientBuilder client) => client.AddRaftReplication(options =>
        {
            options.Seeds = [$"127.0.0.1:{FreePorts.Take(1)[0]}"];
            options.AccessToken = AccessToken;
        });
    }

    [Fact]
    public async Task A_client_with_a_token_refuses_an_open_gateway_that_proves_another_one()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, silo => SiloCluster.AdmitClients(silo
            .UseRaftClustering(options => options.ServeGateways = true)));
        var port = cluster.GatewayPort(0);

        using var other = ClientOf(port, client => client.UseGatewayToken("the-token-of-another-cluster")).Build();
        var refusal = await Assert.ThrowsAsync<Runtime.Messaging.ConnectionFailedException>(() => other.StartAsync(Cancelled));

        Assert.Contains("has not authenticated with the token", refusal.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_silo_port_needs_the_access_token_and_the_gateway_token_is_not_enough()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, silo => SiloCluster.AdmitClients(silo
            .AddRaftReplication(options => options.AccessToken = AccessToken)
            .UseRaftClustering(options => options.ServeGateways = true)));
        var incarnation = cluster.Services(0).GetRequiredService<IReplicationHost>().GetGroup("default").GetStatus().Incarnation;
        byte[] identifier = [.. "ORLC"u8, .. SHA256.HashData(Encoding.UTF8.GetBytes($"default\ndefault\ndefault\n{incarnation}"))[..16]];
        var port = cluster.Address(0).Endpoint;

        Assert.Null(await ProveAsync(port, identifier, AccessToken));
        Assert.Equal(FailureKind.NotAllowed, await ProveAsync(port, identifier, SiloCluster.GatewayToken));
        Assert.Equal(FailureKind.NotAllowed, await ProveAsync(port, identifier, secret: null));
        Assert.Equal(FailureKind.OtherCluster, await ProveAsync(port, new byte[identifier.Length], AccessToken));

        // A greeting without Noise gets no preamble.
        await using var former = await GreetAsync(port, identifier);
        Assert.Equal(0, await former.ReadAsync(new byte[1], Cancelled));
    }

    private static async Task<NetworkStream> GreetAsync(IPEndPoint port, ReadOnlyMemory<byte> greeting)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(port, Cancelled);
        var stream = new NetworkStream(socket, ownsSocket: true);
        await stream.ReadExactlyAsync(new byte[greeting.Length], Cancelled);
        await stream.WriteAsync(greeting, Cancelled);
        return stream;
    }

    private static async Task<FailureKind?> ProveAsync(IPEndPoint port, byte[] identifier, string? secret)
    {
        await using var stream = await GreetAsync(port, PortFrames.Noise);
        using var identity = PortIdentity.Generate();
        using var pipe = await identity.SecureAsync(new StreamPipe(stream), dials: true, Cancelled);
        var hello = new PortHello { Cluster = ByteString.CopyFrom(identifier), Proofs = { RpcToken.Prove(secret, pipe.Self, pipe.Peer) } };
        await pipe.SendAsync(hello, Cancelled);
        return (await pipe.ReceiveAsync<PortReply>(Cancelled)).Failure?.Kind;
    }

    private static HostApplicationBuilder ClientOf(int gatewayPort, Action<IClientBuilder> configure)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client => configure(client
            .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, gatewayPort))
            .Configure<ConnectionOptions>(options => options.OpenConnectionTimeout = Eventually.Deadline)
            .UseConnectionRetryFilter((_, _) => Task.FromResult(false))));
        return builder;
    }

    private static async Task<IEnumerable<SiloAddress>> HostsAsync(IServiceProvider client) =>
        (await client.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0).GetHosts()).Keys;

    private static async Task RunAsync(HostApplicationBuilder builder, Func<IServiceProvider, Task> use)
    {
        var host = builder.Build();
        await host.StartInTimeAsync();
        try
        {
            await use(host.Services);
        }
        finally
        {
            await host.StopInTimeAsync();
            await host.DisposeInTimeAsync();
        }
    }

    private sealed class StreamPipe(Stream stream) : IDuplexPipe
    {
        public PipeReader Input { get; } = PipeReader.Create(stream);

        public PipeWriter Output { get; } = PipeWriter.Create(stream);
    }

    private sealed class PipeStream(IDuplexPipe pipe) : MemoryStream
    {
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            pipe.Input.AsStream().ReadAsync(buffer, cancellationToken);

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
            pipe.Output.AsStream().WriteAsync(buffer, cancellationToken);
    }

    /// <summary>Adds TLS at the same place as Orleans' package for it.</summary>
    private sealed class Tls : IDisposable
    {
        private readonly X509Certificate2 _certificate = CreateCertificate();

        public void Accept(IConnectionBuilder connections) => Use(connections, ssl => ssl.AuthenticateAsServerAsync(_certificate));

        public void Dial(IConnectionBuilder connections) => Use(connections, ssl => ssl.AuthenticateAsClientAsync(
            new() { TargetHost = "silo", RemoteCertificateValidationCallback = (_, other, _, _) => _certificate.Equals(other) }, default));

        public void Dispose() => _certificate.Dispose();

        private static void Use(IConnectionBuilder connections, Func<SslStream, Task> authenticate) =>
            connections.Use(next => async connection =>
            {
                var raw = connection.Transport;
                await using var ssl = new SslStream(new PipeStream(raw));
                await authenticate(ssl);
                connection.Transport = new StreamPipe(ssl);
                try
                {
                    await next(connection);
                }
                finally
                {
                    connection.Transport = raw;
                }
            });

        private static X509Certificate2 CreateCertificate()
        {
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            using var created = new CertificateRequest("CN=silo", key, HashAlgorithmName.SHA256)
                .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
            return X509CertificateLoader.LoadPkcs12(created.Export(X509ContentType.Pkcs12), null);
        }
    }
}
