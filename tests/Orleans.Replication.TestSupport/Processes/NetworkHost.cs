namespace Orleans.Replication.Nemesis.Processes;

/// <summary>A network namespace in which a silo runs as on a machine of its own.</summary>
/// <param name="Namespace">Its name for <c>ip netns</c>.</param>
/// <param name="Address">The IP address at which the other silos reach it.</param>
internal sealed record NetworkHost(string Namespace, string Address)
{
    /// <summary>A command that prepares the machine, then runs the program in its remaining arguments in its place. Empty for none.</summary>
    public IReadOnlyList<string> Launcher { get; init; } = [];
}
