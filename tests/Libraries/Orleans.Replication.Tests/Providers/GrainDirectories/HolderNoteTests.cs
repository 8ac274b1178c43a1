using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>A damaged note must count as missing. With one wrong digit, it could name a silo that runs.</summary>
public sealed class HolderNoteTests : IDisposable
{
    private static readonly HolderNote Note = new("a lock", SiloAddress.FromParsableString("10.0.0.1:11111@157957000"));

    private readonly TestFolder _folder = new();

    private string NotePath => _folder.Sub(HolderNote.FileName);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_note_replaces_a_longer_one()
    {
        (Note with { Lock = "a lock with a longer name" }).Write(_folder.Path);
        Note.Write(_folder.Path);

        Assert.Equal(Note, HolderNote.Read(_folder.Path));
    }

    [Fact]
    public void A_missing_or_unreadable_note_is_null()
    {
        Assert.Null(HolderNote.Read(_folder.Path));
        Directory.CreateDirectory(NotePath);
        Assert.Null(HolderNote.Read(_folder.Path));
    }

    [Fact]
    public void A_note_that_is_cut_or_changed_at_any_byte_is_null()
    {
        Note.Write(_folder.Path);
        var whole = File.ReadAllBytes(NotePath);
        for (var at = 0; at < whole.Length; at++)
        {
            File.WriteAllBytes(NotePath, whole[..at]);
            Assert.Null(HolderNote.Read(_folder.Path));

            File.WriteAllBytes(NotePath, [.. whole[..at], (byte)(whole[at] ^ 1), .. whole[(at + 1)..]]);
            Assert.Null(HolderNote.Read(_folder.Path));
        }
    }
}
