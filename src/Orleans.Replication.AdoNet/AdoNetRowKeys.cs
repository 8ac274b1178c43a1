using System.Buffers.Binary;
using System.Text;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.AdoNet;

/// <summary>
/// Converts between grain keys and the columns of <c>OrleansStorage</c>. A Guid fills both numbers, an integer the second, and a
/// string only the extension. So the string "a" and the integer 0 with the extension "a" differ only in their hash.
/// With the hasher of Orleans 3, they have the same row.
/// </summary>
internal sealed class AdoNetRowKeys(IStorageHasherPicker hashers, string serviceId, string provider)
{
    /// <summary>Rows have no grain type. Orleans' hashers do not depend on it.</summary>
    private static readonly GrainType AnyType = GrainType.Create("unknown");

    /// <summary>Returns the column <c>GrainIdHash</c> for a grain key.</summary>
    public int HashOf(string stateName, string grainKey)
    {
        var grain = IdOf(grainKey);
        byte[] bytes = grain.TryGetGuidKey(out var guid, out var extension) ? [.. guid.ToByteArray(), .. Encoding.UTF8.GetBytes(extension ?? "")]
            : grain.TryGetIntegerKey(out var number, out extension) ? [.. BytesOf(number), .. Encoding.UTF8.GetBytes(extension ?? "")]
            : Encoding.UTF8.GetBytes(grainKey);
        Array.Reverse(bytes);
        return HasherOf(stateName, grain).Hash(bytes);
    }

    /// <summary>Returns the grain keys with which Orleans finds a row; none if it never finds the row with this hasher.</summary>
    public IEnumerable<string> FindKeys(string stateName, int nameHash, int keyHash, long first, long second, string? extension)
    {
        string?[] candidates =
        [
            OldKeys.GuidKey(new Guid([.. BytesOf(first), .. BytesOf(second)]), extension),
            first == 0 ? OldKeys.IntegerKey(second, extension) : null,
            first == 0 && second == 0 ? extension : null,
        ];
        return candidates.OfType<string>().Where(key => HashOf(stateName, key) == keyHash
            && HasherOf(stateName, IdOf(key)).Hash(Encoding.UTF8.GetBytes(stateName)) == nameHash);
    }

    private static GrainId IdOf(string key) => new(AnyType, new IdSpan(Encoding.UTF8.GetBytes(key)));

    private static byte[] BytesOf(long number)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        return bytes;
    }

    private IHasher HasherOf(string stateName, GrainId grain) => hashers.PickHasher(serviceId, provider, stateName, grain, new GrainState<object>())!;
}
