using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;

namespace Orleans.Replication.Libp2p;

/// <content>Conversions between a peer id and its public key.</content>
public readonly partial struct PeerId
{
    /// <summary>Returns <see cref="PublicKey.PeerId"/>.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public static PeerId FromPublicKey(PublicKey key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return key.PeerId;
    }

    /// <summary>Reads the public key from the id.</summary>
    /// <returns>False if the id contains only a hash of the key. The id of an Ed25519 key contains the key.</returns>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public bool TryGetPublicKey([NotNullWhen(true)] out PublicKey? key)
    {
        key = null;
        return _multihash is [IdentityHash, _, ..] && PublicKey.TryParse(_multihash.AsSpan(2), out key);
    }
}
