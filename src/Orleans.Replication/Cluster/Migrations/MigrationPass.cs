using System.Globalization;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>One walk through all rows of a move, and its findings. Findings may be added from several threads.</summary>
internal sealed class MigrationPass
{
    private const int MaxExamples = 10;
    private const int MaxExampleCharacters = 700;

    private readonly Lock _lock = new();
    private readonly List<string> _late = [];
    private readonly List<string> _urgent = [];

    /// <summary>True for the pass that copies. Only this one is resumed, so each comparison sees all rows.</summary>
    public bool IsFirst { get; init; }

    /// <summary>True to decide conflicts for this cluster.</summary>
    public bool Accepts { get; init; }

    /// <summary>True if an earlier pass has found all equal.</summary>
    public bool WasEqual { get; init; }

    /// <summary>Saves the progress and limits the rate. Throws if this silo must not continue.</summary>
    public Func<MigrationPass, CancellationToken, Task> Checkpoint { get; init; } = (_, _) => Task.CompletedTask;

    /// <summary>Where to continue; empty at the start.</summary>
    public string Cursor { get; set; } = "";

    public long Rows { get; set; }

    public long Waiting { get; set; }

    public long Changed { get; private set; }

    public long Conflicts { get; private set; }

    public long Problems { get; private set; }

    public bool IsClean => Changed + Conflicts + Problems == 0;

    public IReadOnlyList<string> Examples
    {
        get
        {
            lock (_lock)
                return [.. _urgent.Concat(_late).Take(MaxExamples)];
        }
    }

    /// <summary>Shortens a text with keys of users, and escapes its control characters.</summary>
    public static string Printable(string text) => Model.UserText.Printable(string.Concat(text.Take(MaxExampleCharacters)));

    /// <summary>Counts a row that was copied. That is only a finding after the first pass.</summary>
    public void AddChanged(Func<string> row)
    {
        if (IsFirst)
            return;
        lock (_lock)
        {
            if (Changed++ < MaxExamples)
                _late.Add(Printable($"Copied late: {row()}."));
        }
    }

    public void AddConflict(string row, string reason)
    {
        lock (_lock)
        {
            if (Conflicts++ < MaxExamples / 2)
                _urgent.Add(Printable($"Conflict: {row} {reason}."));
        }
    }

    public void AddProblem(string row, string reason)
    {
        lock (_lock)
        {
            if (Problems++ < MaxExamples / 2)
                _urgent.Add(Printable($"Cannot copy {row}: {reason}"));
        }
    }

    /// <summary>Reports that more rows are done, and that the pass could continue at <paramref name="cursor"/>.</summary>
    public Task AdvanceAsync(int rows, string cursor, CancellationToken cancellationToken)
    {
        (Rows, Cursor) = (Rows + rows, cursor);
        return Checkpoint(this, cancellationToken);
    }
}
