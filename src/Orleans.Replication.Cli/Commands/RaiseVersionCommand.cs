using System.CommandLine;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cli;

/// <summary><c>raise-version</c>: ends an upgrade, without waiting for the hold time.</summary>
internal sealed class RaiseVersionCommand : RemoteCommand
{
    private readonly Option<bool> _membersOnly = new("--members-only")
    {
        Description = "Ignores silos without a replica. Use it if the Orleans cluster has silos that do not use Orleans.Replication.",
    };

    public RaiseVersionCommand() : base(
        "raise-version",
        "Raises the cluster version of all groups after all silos were upgraded. This cannot be undone: older silos are refused afterwards.") =>
        Options.Add(_membersOnly);

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (client.Group != "default")
            throw new ArgumentException("All groups follow the cluster version of the group 'default'. Leave out --group.");
        var request = new AdminRequest { RaiseVersion = new RaiseVersionRequest { MembersOnly = arguments.GetValue(_membersOnly) } };
        var version = (await client.AskAsync(request, cancellationToken).ConfigureAwait(false)).Status.Version;
        report.Write(new { ClusterVersion = VersionText.ToJson(version) }, people => people.Line(VersionText.Describe(version)));
        return ExitCodes.Done;
    }
}

/// <summary>Writes the cluster version that a silo reports.</summary>
internal static class VersionText
{
    public static object ToJson(VersionStatus? version) => new
    {
        Current = version?.Cluster,
        Speaks = version?.Speaks,
        WaitsFor = (version?.WaitsFor ?? []).Select(silo => new { silo.Silo, Speaks = silo.Speaks == 0 ? (uint?)null : silo.Speaks }),
        RisesInSeconds = version is { HasRisesInTicks: true } ? version.RisesInTicks / TimeSpan.TicksPerSecond : (long?)null,
    };

    public static string Describe(VersionStatus? version)
    {
        if (version is null)
            return "This silo reports no cluster version, because it is out of service.";
        if (version.Cluster >= version.Speaks)
            return $"Cluster version {version.Cluster}, the newest that this silo speaks.";
        var silos = version.WaitsFor.Select(silo => $"{silo.Silo} ({(silo.Speaks == 0 ? "no answer" : $"speaks {silo.Speaks}")})");
        var next = version switch
        {
            { WaitsFor.Count: > 0 } => $"The version upgrade waits for {string.Join(", ", silos)}.",
            { HasRisesInTicks: true } =>
                $"The version rises in {TimeSpan.FromSeconds(version.RisesInTicks / TimeSpan.TicksPerSecond)}, or with 'raise-version'.",
            _ => "'raise-version' raises it.",
        };
        return $"Cluster version {version.Cluster}; this silo speaks {version.Speaks}. "
            + $"Releases that speak version {version.Cluster} can still return. {next}";
    }
}
