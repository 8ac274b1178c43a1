using System.CommandLine;

namespace Orleans.Replication.Benchmarks.Load;

/// <summary><c>--work</c>: the folder for the data of a measurement.</summary>
internal sealed class WorkOption : Option<DirectoryInfo>
{
    public WorkOption() : base("--work")
    {
        Description = "Where data and logs are kept; emptied first. It should be on a real disk.";
        DefaultValueFactory = _ => new DirectoryInfo(Path.Combine(Path.GetTempPath(), "orleans-replication-bench"));
    }

    /// <summary>Returns the folder, after deleting its content.</summary>
    public DirectoryInfo Empty(ParseResult arguments)
    {
        var work = arguments.GetRequiredValue(this);
        work.Refresh();
        if (work.Exists)
            work.Delete(recursive: true);
        return work;
    }
}
