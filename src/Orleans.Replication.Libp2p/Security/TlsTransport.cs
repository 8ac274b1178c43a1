using System.IO.Pipelines;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Microsoft.AspNetCore.Connections;
using PublicKey = Orleans.Replication.Libp2p.Identity.PublicKey;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>Secures connections with TLS 1.3 (<c>/tls/1.0.0</c>; libp2p specs, tls/tls.md) and this peer's identity.</summary>
/// <remarks>
/// In TLS 1.3, the client finishes the handshake before the server has checked its certificate. When the server refuses it, the client's first read
/// fails. A client that refuses the server has already sent its own certificate; with Noise, it has not.
/// </remarks>
/// <param name="identity">This peer's identity.</param>
/// <param name="muxers">The multiplexers to offer within the handshake; empty when multistream-select must negotiate the multiplexer.</param>
/// <param name="time">The clock for the validity of certificates.</param>
internal sealed class TlsTransport(PeerIdentity identity, IReadOnlyList<ProtocolId> muxers, TimeProvider time) : ISecureTransport
{
    internal static readonly ProtocolId Protocol = new("/tls/1.0.0");

    /// <summary>Means that multistream-select must negotiate the multiplexer. The specs require it to be the last protocol of the list.</summary>
    private static readonly SslApplicationProtocol NoEarlyMuxer = new("libp2p");

    /// <summary>
    /// One certificate for the whole run of the process. A new one for each connection would prove nothing more, and creating it takes as long as the
    /// handshake.
    /// </summary>
    private readonly Lazy<SslStreamCertificateContext> _certificate =
        new(() => SslStreamCertificateContext.Create(PeerCertificate.Create(identity), additionalCertificates: null, offline: true));

    /// <inheritdoc/>
    public ProtocolId Id => Protocol;

    /// <inheritdoc/>
    public ValueTask<SecureConnection> SecureOutboundAsync(IDuplexPipe raw, PeerId? expected, CancellationToken cancellationToken)
    {
        var judge = new CertificateJudge(expected, time);
        var options = new SslClientAuthenticationOptions
        {
            TargetHost = string.Empty, // The specs do not allow a server name.
            ClientCertificateContext = _certificate.Value,
            EnabledSslProtocols = SslProtocols.Tls13,
            ApplicationProtocols = ApplicationProtocols(),
            CertificateRevocationCheckMode = X509RevocationMode.NoCheck,
            CertificateChainPolicy = NoChain(),
            RemoteCertificateValidationCallback = judge.Judge,
            AllowTlsResume = false,
            AllowRenegotiation = false,
        };
        return SecureAsync(raw, judge, ssl => ssl.AuthenticateAsClientAsync(options, cancellationToken));
    }

    /// <inheritdoc/>
    public ValueTask<SecureConnection> SecureInboundAsync(IDuplexPipe raw, CancellationToken cancellationToken)
    {
        var judge = new CertificateJudge(expected: null, time);
        var options = new SslServerAuthenticationOptions
        {
            ServerCertificateContext = _certificate.Value,
            ClientCertificateRequired = true,
            EnabledSslProtocols = SslProtocols.Tls13,
            ApplicationProtocols = ApplicationProtocols(),
            CertificateRevocationCheckMode = X509RevocationMode.NoCheck,
            CertificateChainPolicy = NoChain(),
            RemoteCertificateValidationCallback = judge.Judge,
            AllowTlsResume = false,
            AllowRenegotiation = false,
        };
        return SecureAsync(raw, judge, ssl => ssl.AuthenticateAsServerAsync(options, cancellationToken));
    }

    public void Dispose()
    {
        if (_certificate.IsValueCreated)
            _certificate.Value.TargetCertificate.Dispose();
    }

    private async ValueTask<SecureConnection> SecureAsync(IDuplexPipe raw, CertificateJudge judge, Func<SslStream, Task> authenticate)
    {
        var below = new PipeStream(raw);
        var ssl = new SslStream(below, leaveInnerStreamOpen: true);
        try
        {
            await AuthenticateAsync(ssl, judge, authenticate).ConfigureAwait(false);
            var connection = new TlsConnection(ssl, below, judge.Proven!, Agreed(ssl.NegotiatedApplicationProtocol));
            below.GathersWrites = true;
            return connection;
        }
        catch
        {
            Release(ssl);
            throw;
        }
    }

    /// <summary>Disposes synchronously. DisposeAsync would flush the connection, which may not accept more data.</summary>
    private static void Release(SslStream ssl) => ssl.Dispose();

    private static async Task AuthenticateAsync(SslStream ssl, CertificateJudge judge, Func<SslStream, Task> authenticate)
    {
        try
        {
            await authenticate(ssl).ConfigureAwait(false);
        }
#pragma warning disable CA1031 // The bytes come from an unauthenticated peer, and SslStream also throws index errors of its parsers.
        catch (Exception error) when (error is not OperationCanceledException)
#pragma warning restore CA1031
        {
            throw judge.Refusal switch
            {
                PeerIdMismatchException mismatch => mismatch,
                { } refusal => new HandshakeFailedException(refusal.Message, error),
                null when error is ConnectionResetException or EndOfStreamException =>
                    new HandshakeFailedException("The remote peer closed the connection during the TLS handshake.", error),
                null => new HandshakeFailedException($"The TLS handshake failed: {(error.InnerException ?? error).Message}", error),
            };
        }
    }

    private ProtocolId? Agreed(SslApplicationProtocol agreed)
    {
        if (agreed == NoEarlyMuxer)
            return null;

        var muxer = muxers.FirstOrDefault(candidate => candidate.Value == Encoding.UTF8.GetString(agreed.Protocol.Span));
        return muxer != default
            ? muxer
            : throw new HandshakeFailedException("The remote peer did not select a libp2p protocol within TLS.");
    }

    private List<SslApplicationProtocol> ApplicationProtocols() =>
        [.. muxers.Select(muxer => new SslApplicationProtocol(muxer.Value)), NoEarlyMuxer];

    /// <summary>
    /// Disables certificate chains. The certificate itself proves the identity, and nothing must be downloaded because an unauthenticated peer's
    /// certificate contains a URL.
    /// </summary>
    private static X509ChainPolicy NoChain() => new()
    {
        TrustMode = X509ChainTrustMode.CustomRootTrust,
        DisableCertificateDownloads = true,
        RevocationMode = X509RevocationMode.NoCheck,
    };
}

/// <summary>
/// Validates the remote peer's certificate in one handshake. <see cref="SslStream"/> only gets true or false; this class keeps the reason.
/// </summary>
/// <param name="expected">The dialled peer; null when it is not known.</param>
/// <param name="time">The clock for the validity of the certificate.</param>
internal sealed class CertificateJudge(PeerId? expected, TimeProvider time)
{
    /// <summary>The proven identity key; null before the validation, and after a refusal.</summary>
    internal PublicKey? Proven { get; private set; }

    /// <summary>Why the certificate was refused; null when it was not.</summary>
    internal Libp2pException? Refusal { get; private set; }

    /// <summary>
    /// The validation callback for <see cref="SslStream"/>. Ignores the errors that TLS reports, such as an untrusted root or another name: they do
    /// not apply to libp2p certificates.
    /// </summary>
    internal bool Judge(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        try
        {
            Proven = Verify(certificate, chain);
            return true;
        }
        catch (Libp2pException error)
        {
            Refusal = error;
            return false;
        }
    }

    private PublicKey Verify(X509Certificate? certificate, X509Chain? chain)
    {
        if (certificate is null)
            throw new HandshakeFailedException("The remote peer sent no certificate.");

        var der = certificate.GetRawCertData();
        // ExtraStore contains the other received certificates. On some platforms, it also contains the first one.
        if (chain?.ChainPolicy.ExtraStore.Any(other => !other.RawDataMemory.Span.SequenceEqual(der)) == true)
            throw new HandshakeFailedException("The remote peer sent more than one certificate.");

        var key = PeerCertificate.Verify(der, time.GetUtcNow());
        if (expected is { } peer && peer != key.PeerId)
            throw new PeerIdMismatchException(peer, key.PeerId);
        return key;
    }
}
