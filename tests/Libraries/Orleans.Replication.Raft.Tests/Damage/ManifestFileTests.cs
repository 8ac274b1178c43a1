namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>RocksDB hangs when it opens a database whose MANIFEST contains a record with an invalid kind.</summary>
public sealed class ManifestFileTests
{
    [Fact]
    [Trait("Takes", "long")]
    public void A_flipped_bit_in_the_MANIFEST_is_harmless_or_found_and_never_causes_a_hang()
    {
        var original = Directory.CreateTempSubdirectory("raft-manifest-").FullName;
        Fill(original);
        ManifestFile.RequireWhole(original);
        var name = Path.GetFileName(Assert.Single(Directory.GetFiles(original, "MANIFEST-*")));
        var bytes = File.ReadAllBytes(Path.Combine(original, name));
        var found = 0;
        for (var bit = 0; bit < bytes.Length * 8; bit++)
        {
            var damaged = (byte[])bytes.Clone();
            damaged[bit / 8] ^= (byte)(1 << (bit % 8));
            File.WriteAllBytes(Path.Combine(original, name), damaged);
            try
            {
                // Open read-only, so that the files stay the same for the next bit.
                Database.Read(original, [1]);
            }
            catch (RaftStorageException e) when (e.IsDamage)
            {
                found++;
            }
        }

        // A crash can also leave a length that exceeds the file. RocksDB then uses the records before it.
        Assert.InRange(found, bytes.Length * 7, bytes.Length * 8);
        File.WriteAllBytes(Path.Combine(original, name), bytes);
        Assert.Equal([9], Database.Read(original, [1]));
        Directory.Delete(original, recursive: true);
    }

    /// <summary>A crash during a write leaves such a record.</summary>
    [Fact]
    public void An_incomplete_last_record_is_not_damage()
    {
        var folder = Directory.CreateTempSubdirectory("raft-manifest-").FullName;
        Fill(folder);
        var path = Assert.Single(Directory.GetFiles(folder, "MANIFEST-*"));
        var bytes = File.ReadAllBytes(path);
        for (var length = bytes.Length - 1; length > bytes.Length - 20; length--)
        {
            File.WriteAllBytes(path, bytes[..length]);
            ManifestFile.RequireWhole(folder);
        }

        Directory.Delete(folder, recursive: true);
    }

    /// <summary>The file has several blocks of records, as after many flushes.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public void A_MANIFEST_with_several_blocks_is_intact()
    {
        var folder = Directory.CreateTempSubdirectory("raft-manifest-").FullName;
        Fill(folder, flushes: 400);
        Assert.InRange(new FileInfo(Assert.Single(Directory.GetFiles(folder, "MANIFEST-*"))).Length, 40_000, long.MaxValue);
        ManifestFile.RequireWhole(folder);
        Directory.Delete(folder, recursive: true);
    }

    private static void Fill(string folder, int flushes = 2)
    {
        var database = Database.Open(folder);
        using var batch = new RocksDbSharp.WriteBatch();
        for (var i = 0; i < flushes; i++)
        {
            batch.Clear();
            batch.Put([1], [9]);
            database.Write(batch);
            database.Flush();
        }

        database.Release();
    }
}
