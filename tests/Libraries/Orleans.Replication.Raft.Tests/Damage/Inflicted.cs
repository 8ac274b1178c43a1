namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>Damages files.</summary>
internal static class Inflicted
{
    private const int PageBytes = 4096;
    private const int TornBytes = 8;

    public static void On(string path, DamageKind kind)
    {
        if (kind == DamageKind.Missing)
        {
            if (Directory.Exists(path))
                Directory.Delete(path, recursive: true);
            else
                File.Delete(path);
            return;
        }

        // Write a new file, so that a hard link to the old file is not damaged.
        var bytes = File.ReadAllBytes(path);
        var used = LogEnd.In(path) is > 0 and var end ? end : bytes.AsSpan().LastIndexOfAnyExcept((byte)0) + 1;

        // On Windows, a deleted file can keep its name while it is open.
        File.Move(path, $"{path}.intact");
        File.WriteAllBytes(path, Damaged(bytes, used, kind, path));
        File.Delete($"{path}.intact");
    }

    private static byte[] Damaged(byte[] bytes, int used, DamageKind kind, string path)
    {
        switch (kind)
        {
            case DamageKind.Emptied:
                return [];
            case DamageKind.Truncated:
                return bytes[..(bytes.Length / 2)];
            case DamageKind.Zeroed:
                return new byte[bytes.Length];
            case DamageKind.TornTail:
                return bytes[..Math.Max(used - TornBytes, 0)];
            case DamageKind.ZeroedPage:
                var page = (used - 1) / PageBytes * PageBytes;
                bytes.AsSpan(page, Math.Min(PageBytes, bytes.Length - page)).Clear();
                return bytes;
            default:
                // A table file ends with an index that refers to its start.
                var place = path.EndsWith(".sst", StringComparison.Ordinal) ? 20 : used - (used > 20 ? 10 : 1);
                bytes[place] ^= 0x04;
                return bytes;
        }
    }
}
