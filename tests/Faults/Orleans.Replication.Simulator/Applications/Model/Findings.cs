namespace Orleans.Replication.Simulator.Applications;

/// <summary>The rules that an application and its operator rely on.</summary>
internal static class ApplicationRules
{
    public const string Kept = "acknowledged data is there";
    public const string Once = "data is there once, and in order";
    public const string Unchanged = "what was refused or replaced is not there";
    public const string Rising = "etags and tokens only rise";
    public const string Complete = "'complete' means that all is readable";
    public const string Answers = "after healing, every silo is ready and every grain answers";
    public const string Commands = "after healing, the operator's commands work";
    public const string Alarms = "when calls fail for long, an alarm says why";
    public const string Leftovers = "removed data leaves only the records that the sizing guide lists";
}

/// <summary>A violated rule of <see cref="ApplicationRules"/>.</summary>
/// <param name="Subject">A grain id, or a command.</param>
internal sealed record Finding(string Rule, string Subject, string Text)
{
    public override string ToString() => $"{Subject}: {Text}";
}

/// <summary>A finding after which the operator cannot go on.</summary>
internal sealed class FindingException(Finding finding) : Exception(finding.ToString())
{
    public Finding Finding => finding;
}

/// <summary>Fails the run for a finding, and names the acts before it.</summary>
internal sealed class Findings(Simulation sim)
{
    private readonly List<string> _acts = [];

    public void Record(string act) => _acts.Add(act);

    public void Report(Finding finding) => sim.Fail(finding.Rule, $"after [{string.Join(", ", _acts)}] {finding}");
}
