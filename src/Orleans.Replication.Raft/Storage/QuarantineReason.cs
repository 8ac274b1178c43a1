using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Why files were moved to quarantine: a text for people, and a code for the undo. The code is the last line of the file, so
/// a release that knows no codes shows it as a part of the text.
/// </summary>
internal sealed record QuarantineReason(string Text, DamageCode Code)
{
    private const string CodePrefix = "\nCode: ";

    /// <summary>Releases up to 0.6.0 wrote no code. These parts of their texts stand for one.</summary>
    private static readonly (string Part, DamageCode Code)[] EarlierTexts =
    [
        ("The state cannot be ", DamageCode.StateFiles),
        ("The state on disk cannot be read", DamageCode.StateFiles),
        ("The state in '", DamageCode.StateFiles),
        ("' is missing, but '", DamageCode.StateFiles),
        ("the file 'members', which", DamageCode.MembersMissing),
    ];

    /// <summary>True if intact files prove that the reason was an error of the moment.</summary>
    public bool IsDisprovable => Code is DamageCode.StateFiles or DamageCode.MembersMissing;

    /// <summary>Reads the file of a quarantine folder. An unknown code is read as <see cref="DamageCode.Other"/>.</summary>
    public static QuarantineReason Read(string path)
    {
        var content = File.ReadAllText(path);
        var textEnd = content.LastIndexOf(CodePrefix, StringComparison.Ordinal);
        if (textEnd < 0)
            return new(content, Array.Find(EarlierTexts, text => content.Contains(text.Part, StringComparison.Ordinal)).Code);
        var name = content[(textEnd + CodePrefix.Length)..].Trim();
        return new(content[..textEnd], Array.Find(Enum.GetValues<DamageCode>(), code => code.ToString() == name));
    }

    public string Format() => $"{Text}{CodePrefix}{Code}";
}
