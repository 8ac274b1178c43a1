namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>The file <c>DamageMatrix.md</c>: the expected results, which <c>docs/repair/damage.md</c> summarizes.</summary>
internal static class DamageTable
{
    public const string Head = """
        # How a damaged member is repaired

        For each row, one member of a group of three was stopped. One file or folder was damaged, in the group's folder (`groups/<group>/`) or in the log of all groups (`log/`). Then the member was started again, with
        `DamagePolicy.Quarantine`. No answer was wrong in any row, and at the end the member had the same data as its peers. If it refused to start, its folder was first emptied by hand. "found" is the reason in the log, the
        status and `quarantine-*/reason.txt`.

        `DamageMatrixTests` checks this table, and fails if a result is different. To write the file again, run the test with the environment variable `REPLICATION_WRITE_DAMAGE_TABLE=1`.

        | what | file | damage | what happened |
        |---|---|---|---|

        """;

    public static string Path { get; } = System.IO.Path.Combine(Root(), "tests/Libraries/Orleans.Replication.Raft.Tests/Damage/DamageMatrix.md");

    // Start at the folder of the test assembly. The compiler's path of the source file is "/_/…" in a deterministic build.
    private static string Root()
    {
        for (var folder = new DirectoryInfo(AppContext.BaseDirectory); folder is not null; folder = folder.Parent)
            if (File.Exists(System.IO.Path.Combine(folder.FullName, "Orleans.Replication.slnx")))
                return folder.FullName;
        throw new InvalidOperationException("The tests do not run below the repository.");
    }
}
