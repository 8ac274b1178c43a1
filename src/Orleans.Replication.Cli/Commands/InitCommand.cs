using System.CommandLine;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cli;

/// <summary><c>init</c>: permits silos without data to found one cluster.</summary>
internal sealed class InitCommand : RemoteCommand
{
    /// <summary>The silo's own setting. The tool inherits it in the silo's container.</summary>
    private const string SecretVariable = "Orleans__Replication__ClusterSecret";

    private readonly Option<DirectoryInfo> _data = new("--data")
    {
        Description = "Marks this data folder, and asks no silo. The folder is created if it does not exist.",
        HelpName = "DIR",
    };

    public InitCommand() : base(
        "init",
        $"""
        Permits silos without data to found one new cluster. Run it once, at the first start. The permission lasts a day.
        Never run it at each start: after a loss of the disks, the silos would serve an empty cluster.

        With --at, start all silos first. The token is the ClusterSecret or an administrator's token; the default is also the variable
        {SecretVariable}. Each silo must answer, and none may have data.

        With --data, the command marks one data folder. Use it for a single silo.
        """) => Options.Add(_data);

    protected override string? OtherTokenVariable => SecretVariable;

    protected override Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (arguments.GetValue(_data) is not { } data)
        {
            return NamesSilo(arguments)
                ? base.RunAsync(arguments, report, cancellationToken)
                : throw new ArgumentException("Name a waiting silo with --at, or the data folder of a single silo with --data.");
        }

        if (HasAtOption(arguments))
            throw new ArgumentException("Use either --at or --data.");
        if (new FoundingPermit(data.FullName).Give() is { } found)
            throw new AdminException(ExitCodes.NotDone, $"The cluster was founded before: '{data.FullName}' {found}. Nothing was changed.");
        report.Write(
            new { Data = data.FullName }, people => people.Line($"The silo with the data folder {data.FullName} may found a cluster now."));
        return Task.FromResult(ExitCodes.Done);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var refusal = $"Silo {client.Silo} does not accept this command. Its release is older than the tool, or it has neither a "
            + "ClusterSecret nor an AdminToken. Run 'init --data DIR' for each silo instead.";
        var reply = await client.AskOnceAsync<FoundingReply>(new FoundingRequest { Step = InitStep.Init }, refusal, cancellationToken)
            .ConfigureAwait(false);
        report.Write(
            new { Silos = reply.Permitted },
            people => people.Line($"{reply.Permitted.Count} silo(s) may found the cluster now. They get ready in a few seconds."));
        return ExitCodes.Done;
    }
}
