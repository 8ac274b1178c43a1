using System.Diagnostics;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Multiformats.Address;
using Nethermind.Libp2p.Core;
using Nethermind.Libp2p.Core.Discovery;
using Nethermind.Libp2p.Protocols;

namespace Orleans.Replication.Nethermind.Library;

/// <summary>
/// Runs the protocols of the library over channels of this package. The library's peer only holds the key. It does not
/// dial or listen: it keeps one connection for each peer, even a dead one, and can remember a refused dial for ever.
/// </summary>
internal sealed class Stack(Identity identity)
{
    private static readonly ServiceProvider NoServices = new ServiceCollection().BuildServiceProvider();

    private readonly ILocalPeer _peer = Create<LocalPeer>(identity, Create<PeerStore>(), Create<ProtocolStackSettings>());
    private readonly MultistreamProtocol _multistream = Create<MultistreamProtocol>();
    private readonly NoiseProtocol _noise = Create<NoiseProtocol>();
    private readonly YamuxProtocol _yamux = Create<YamuxProtocol>();

    /// <summary>The version of the library that this process has loaded.</summary>
    public static string? Version =>
        typeof(NoiseProtocol).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion;

    /// <summary>True if the library resets streams itself. This package's channels and its way to open a stream do not fit then.</summary>
    public static bool IsTooNew => typeof(IChannel).GetMember("AbortAsync").Length > 0;

    public string Security => _noise.Id;

    public string Muxer => _yamux.Id;

    /// <summary>Creates a stack from an Ed25519 private key in the protobuf of libp2p, whose data begins with the seed.</summary>
    public static Stack FromKey(byte[] protobuf) =>
        new(new Identity(global::Nethermind.Libp2p.Core.Dto.PrivateKey.Parser.ParseFrom(protobuf).Data.Span[..32].ToArray()));

    /// <summary>Proposes a protocol. Returns false when the peer refuses it, or the channel has ended.</summary>
    public async Task<bool> ProposeAsync(IChannel channel, string protocol)
    {
        var named = new Named(protocol);
        var context = new Context(_peer) { SubProtocols = [named], UpgradeOptions = new() { SelectedProtocol = named } };
        await _multistream.DialAsync(channel, context).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return context.Selected is not null;
    }

    /// <summary>Answers proposals. Returns the accepted protocol; null when the channel has ended before.</summary>
    /// <param name="channel">The channel.</param>
    /// <param name="protocols">Enumerated for each proposal.</param>
    public async Task<string?> AnswerAsync(IChannel channel, IEnumerable<string> protocols)
    {
        var context = new Context(_peer) { SubProtocols = protocols.Select(id => new Named(id)) };
        await _multistream.ListenAsync(channel, context).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return context.Selected?.Id;
    }

    /// <summary>Runs the Noise handshake. The encryption goes on until a channel ends.</summary>
    /// <returns>The id that the library reports for the peer, and the decrypted channel.</returns>
    /// <exception cref="Exception">The handshake has failed. The library throws many types.</exception>
    public async Task<(string Peer, PipeChannel Channel)> SecureAsync(PipeChannel channel, bool isDialer)
    {
        var (below, above) = PipeChannel.CreatePair(channel.CancellationToken);
        var secured = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var context = new Context(_peer)
        {
            OnUpgrade = () =>
            {
                secured.SetResult();
                return below;
            },
        };
        var running = isDialer ? _noise.DialAsync(channel, context) : _noise.ListenAsync(channel, context);
        await Task.WhenAny(secured.Task, running).ConfigureAwait(false);
        if (secured.Task.IsCompleted)
            return (context.State.RemotePeerId!.ToString(), above);
        await running.ConfigureAwait(false);
        throw new IOException("The handshake ended without a result.");
    }

    /// <summary>Runs Yamux until the channel ends.</summary>
    /// <param name="channel">The frames.</param>
    /// <param name="isDialer">True when this side has dialled.</param>
    /// <param name="newStream">Returns the channel of the stream whose SYN the library has just read.</param>
    public Task MultiplexAsync(IChannel channel, bool isDialer, Func<IChannel> newStream)
    {
        var context = new Context(_peer) { OnUpgrade = newStream };
        return isDialer ? _yamux.DialAsync(channel, context) : _yamux.ListenAsync(channel, context);
    }

    /// <summary>The optional parameters of the constructors differ between versions, so they are bound at run time.</summary>
    private static T Create<T>(params object[] arguments) => ActivatorUtilities.CreateInstance<T>(NoServices, arguments);

    private sealed record Named(string Id) : IProtocol;

    /// <summary>The surroundings of one run of a protocol. It receives the protocol's result in place of the next layer.</summary>
    private sealed class Context(ILocalPeer peer) : IConnectionContext, INewSessionContext
    {
        public Func<IChannel> OnUpgrade { get; init; } = static () => throw new NotSupportedException();

        public IProtocol? Selected { get; private set; }

        public IEnumerable<IProtocol> SubProtocols { get; init; } = [];

        public UpgradeOptions? UpgradeOptions { get; init; }

        public ILocalPeer Peer => peer;

        /// <summary>Noise reports the peer's id as a part of this address, and reads nothing else of it.</summary>
        public State State => field ??= new() { RemoteAddress = Multiaddress.Decode("/ip4/0.0.0.0/tcp/0") };

        public string Id => "";

        public Activity? Activity => null;

        public CancellationToken Token => CancellationToken.None;

        /// <summary>Empty: the library would block a pool thread for each connection to wait for them.</summary>
        public IEnumerable<UpgradeOptions> DialRequests => [];

        public IChannel Upgrade(UpgradeOptions? options = null) => OnUpgrade();

        public IChannel Upgrade(IProtocol specificProtocol, UpgradeOptions? options = null) => OnUpgrade();

        public Task Upgrade(IChannel parentChannel, UpgradeOptions? options = null) => throw new NotSupportedException();

        public Task Upgrade(IChannel parentChannel, IProtocol specificProtocol, UpgradeOptions? options = null)
        {
            Selected = specificProtocol;
            return Task.CompletedTask;
        }

        public INewSessionContext UpgradeToSession() => this;

        public INewConnectionContext CreateConnection() => throw new NotSupportedException();

        public void ListenerReady(Multiaddress addr) => throw new NotSupportedException();

        public Task DisconnectAsync() => throw new NotSupportedException();

        public void Dispose()
        {
            // The owner of the channel closes it when the protocol has ended.
        }
    }
}
