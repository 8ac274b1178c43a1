using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Orleans.Replication.Libp2p.Identity;
using PublicKey = Orleans.Replication.Libp2p.Identity.PublicKey;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>
/// The certificate with which a peer proves its identity in TLS (libp2p specs, tls/tls.md). The certificate is self-signed with a temporary key. An
/// extension contains the identity key, and its signature of the temporary key.
/// </summary>
internal static class PeerCertificate
{
    internal const string ExtensionOid = "1.3.6.1.4.1.53594.1.1";

    // The same period as in the certificates of the specs. It is long, so that peers with a wrong clock can still connect.
    private static readonly DateTimeOffset NotBefore = new(1975, 1, 1, 0, 0, 0, TimeSpan.Zero);
    private static readonly DateTimeOffset NotAfter = new(4096, 1, 1, 0, 0, 0, TimeSpan.Zero);

    /// <summary>
    /// The critical extensions that are accepted. Besides libp2p's own, they only restrict the use of the key or the name, which is not relevant
    /// here: subject alternative name, basic constraints, key usage, extended key usage.
    /// </summary>
    private static readonly string[] UnderstoodOids = [ExtensionOid, "2.5.29.17", "2.5.29.19", "2.5.29.15", "2.5.29.37"];

    /// <summary>Creates a certificate with a new P-256 key.</summary>
    internal static X509Certificate2 Create(PeerIdentity identity)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        // The subject must not be empty. Its value has no meaning.
        var request = new CertificateRequest("SERIALNUMBER=1", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(CreateExtension(identity, key.ExportSubjectPublicKeyInfo()));
        var certificate = request.CreateSelfSigned(NotBefore, NotAfter);
        if (!OperatingSystem.IsWindows())
            return certificate;

        // SChannel does not accept a key that exists only in memory.
        using (certificate)
            return X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pfx), password: null);
    }

    /// <summary>
    /// The bytes that the identity key signs: a fixed prefix, then the certificate's key. Because of the prefix, the signature is not valid in other
    /// protocols.
    /// </summary>
    internal static byte[] SignedBytes(ReadOnlySpan<byte> subjectPublicKeyInfo) => [.. "libp2p-tls-handshake:"u8, .. subjectPublicKeyInfo];

    internal static X509Extension CreateExtension(PeerIdentity identity, ReadOnlySpan<byte> subjectPublicKeyInfo)
    {
        var writer = new AsnWriter(AsnEncodingRules.DER);
        using (writer.PushSequence())
        {
            writer.WriteOctetString(identity.PublicKey.Protobuf.Span);
            writer.WriteOctetString(identity.Sign(SignedBytes(subjectPublicKeyInfo)));
        }

        return new X509Extension(ExtensionOid, writer.Encode(), critical: false);
    }

    /// <summary>Verifies a certificate as the specs require. Returns the proven identity key.</summary>
    /// <param name="der">The received certificate.</param>
    /// <param name="now">The time at which the certificate must be valid.</param>
    /// <exception cref="HandshakeFailedException">The certificate is invalid. The message contains the reason.</exception>
    internal static PublicKey Verify(byte[] der, DateTimeOffset now)
    {
        try
        {
            using var certificate = X509CertificateLoader.LoadCertificate(der);
            var parts = CertificateParts.Read(der);
            RequireValidAt(now, certificate);
            var extension = FindExtension(certificate);
            if (!SelfSignature.IsValid(certificate, parts))
                throw new HandshakeFailedException("The remote peer's certificate is not signed with its own key.");
            return VerifyExtension(extension, parts.SubjectPublicKeyInfo.Span);
        }
        catch (Exception error) when (error is CryptographicException or AsnContentException)
        {
            throw new HandshakeFailedException("The remote peer's certificate is malformed.", error);
        }
    }

    private static void RequireValidAt(DateTimeOffset now, X509Certificate2 certificate)
    {
        var (from, to) = (certificate.NotBefore.ToUniversalTime(), certificate.NotAfter.ToUniversalTime());
        if (now.UtcDateTime < from || now.UtcDateTime > to)
            throw new HandshakeFailedException($"The remote peer's certificate is valid from {from:u} to {to:u}, not at {now:u}. Check the clocks of both machines.");
    }

    private static X509Extension FindExtension(X509Certificate2 certificate)
    {
        X509Extension? found = null;
        foreach (var extension in certificate.Extensions)
        {
            if (extension.Critical && !UnderstoodOids.Contains(extension.Oid?.Value))
                throw new HandshakeFailedException($"The remote peer's certificate has an unknown critical extension: {extension.Oid?.Value}.");
            if (extension.Oid?.Value != ExtensionOid)
                continue;
            if (found is not null)
                throw new HandshakeFailedException("The remote peer's certificate contains two identities.");
            found = extension;
        }

        return found ?? throw new HandshakeFailedException($"The remote peer's certificate contains no identity: it has no extension {ExtensionOid}.");
    }

    private static PublicKey VerifyExtension(X509Extension extension, ReadOnlySpan<byte> subjectPublicKeyInfo)
    {
        var reader = new AsnReader(extension.RawData, AsnEncodingRules.DER);
        var signedKey = reader.ReadSequence();
        reader.ThrowIfNotEmpty();
        var protobuf = signedKey.ReadOctetString();
        var signature = signedKey.ReadOctetString();
        signedKey.ThrowIfNotEmpty();

        if (!PublicKey.TryParse(protobuf, out var key))
            throw new HandshakeFailedException("The remote peer's certificate does not contain an identity key of a known type.");
        return key.Verify(SignedBytes(subjectPublicKeyInfo), signature)
            ? key
            : throw new HandshakeFailedException($"The remote peer claims to be {key.PeerId}, but the signature of its TLS key is wrong.");
    }
}

/// <summary>The parts of a certificate that are needed to verify its signatures (RFC 5280 §4.1), as the original bytes.</summary>
/// <param name="Signed">The bytes that the certificate's own signature covers.</param>
/// <param name="Algorithm">The object identifier of the signature algorithm.</param>
/// <param name="Signature">The certificate's own signature.</param>
/// <param name="SubjectPublicKeyInfo">The certificate's key, which the identity key has signed.</param>
internal readonly record struct CertificateParts(
    ReadOnlyMemory<byte> Signed, string Algorithm, ReadOnlyMemory<byte> Signature, ReadOnlyMemory<byte> SubjectPublicKeyInfo)
{
    private static readonly Asn1Tag Version = new(TagClass.ContextSpecific, 0, isConstructed: true);

    /// <exception cref="AsnContentException">The bytes are not a certificate.</exception>
    internal static CertificateParts Read(ReadOnlyMemory<byte> der)
    {
        var outer = new AsnReader(der, AsnEncodingRules.DER);
        var certificate = outer.ReadSequence();
        outer.ThrowIfNotEmpty();
        var signed = certificate.PeekEncodedValue();
        var body = certificate.ReadSequence();
        var algorithm = certificate.ReadSequence().ReadObjectIdentifier();
        var signature = certificate.ReadBitString(out var unusedBits);
        certificate.ThrowIfNotEmpty();
        if (unusedBits != 0)
            throw new AsnContentException("The length of the certificate's signature is not a whole number of bytes.");

        if (body.PeekTag() == Version)
            body.ReadEncodedValue();
        body.ReadInteger(); // The serial number.
        if (body.ReadSequence().ReadObjectIdentifier() != algorithm)
            throw new AsnContentException("The certificate contains two different signature algorithms.");
        body.ReadSequence(); // The issuer.
        body.ReadSequence(); // The validity.
        body.ReadSequence(); // The subject.
        return new CertificateParts(signed, algorithm, signature, body.ReadEncodedValue());
    }
}

/// <summary>
/// Verifies that a certificate was signed with its own key. <see cref="X509Chain"/> does not check this: it trusts a configured root even when its
/// signature is invalid.
/// </summary>
internal static class SelfSignature
{
    /// <summary>Returns false also for algorithms that libp2p peers do not use.</summary>
    internal static bool IsValid(X509Certificate2 certificate, in CertificateParts parts) => parts.Algorithm switch
    {
        "1.2.840.10045.4.3.2" => VerifyEcdsa(certificate, parts, HashAlgorithmName.SHA256),
        "1.2.840.10045.4.3.3" => VerifyEcdsa(certificate, parts, HashAlgorithmName.SHA384),
        "1.2.840.10045.4.3.4" => VerifyEcdsa(certificate, parts, HashAlgorithmName.SHA512),
        "1.2.840.113549.1.1.11" => VerifyRsa(certificate, parts, HashAlgorithmName.SHA256),
        "1.2.840.113549.1.1.12" => VerifyRsa(certificate, parts, HashAlgorithmName.SHA384),
        "1.2.840.113549.1.1.13" => VerifyRsa(certificate, parts, HashAlgorithmName.SHA512),
        "1.3.101.112" => VerifyEd25519(certificate, parts),
        _ => false,
    };

    private static bool VerifyEcdsa(X509Certificate2 certificate, in CertificateParts parts, HashAlgorithmName hash)
    {
        using var key = certificate.GetECDsaPublicKey();
        return key?.VerifyData(parts.Signed.Span, parts.Signature.Span, hash, DSASignatureFormat.Rfc3279DerSequence) == true;
    }

    private static bool VerifyRsa(X509Certificate2 certificate, in CertificateParts parts, HashAlgorithmName hash)
    {
        using var key = certificate.GetRSAPublicKey();
        return key is not null
            && SignatureVerifier.IsAcceptable(key)
            && key.VerifyData(parts.Signed.Span, parts.Signature.Span, hash, RSASignaturePadding.Pkcs1);
    }

    private static bool VerifyEd25519(X509Certificate2 certificate, in CertificateParts parts) =>
        certificate.GetKeyAlgorithm() == parts.Algorithm
        && SignatureVerifier.VerifyEd25519(certificate.PublicKey.EncodedKeyValue.RawData, parts.Signed.Span, parts.Signature.Span);
}
