using System.CommandLine;

namespace Orleans.Replication.Cli;

// The revert with --member.
internal sealed partial class StateRevertCommand
{
    private static int FinishMembers(Revert revert, MemberRevertRun run, bool hasWritten)
    {
        var (plan, arguments) = (revert.Plan, revert.Arguments);
        var putBack = hasWritten ? plan[RevertStep.PutBack] : 0;
        revert.Report.WriteLine(
            new
            {
                PutBack = putBack,
                Done = plan[RevertStep.Done],
                Changed = plan[RevertStep.Changed],
                NotExact = plan[RevertStep.NotExact],
                KeptDeleted = plan[RevertStep.Deleted],
                run.MayBeActive,
            },
            () => !hasWritten ? "Nothing was written." : $"Put back the members of {putBack:N0} entries.{(run.MayBeActive ? Unanswered : "")}");
        if (!run.HasLeftAny)
            return ExitCodes.Done;
        Note(arguments, "Some members stay, as the list shows. A 'changed' one was written after the second backup, and may be right. "
            + "Those that are still wrong need a call of their grain, or 'export', an edit, and 'import --if-unchanged'.");
        return ExitCodes.NotDone;
    }

    private static string DescribeMembers(Revert revert, MemberRevertRun run)
    {
        var plan = revert.Plan;
        var skipped = run.Skipped > 0 ? $" {run.Skipped:N0} states were created or deleted in that time, and stay as they are." : "";
        return plan.IsEmpty
            ? Describe(revert).Replace("no selected entry differs", "no selected member differs", StringComparison.Ordinal) + skipped
            : $"{revert.Period}: {plan[RevertStep.PutBack]:N0} entries have members to put back."
                + (plan[RevertStep.Done] > 0 ? $" {plan[RevertStep.Done]:N0} have their former values already." : "")
                + (plan[RevertStep.Deleted] > 0 ? $" {plan[RevertStep.Deleted]:N0} were deleted since, and stay deleted." : "")
                + skipped;
    }

    /// <exception cref="ArgumentException">A path is invalid, or an option is only for whole entries.</exception>
    private List<string> ReadMembers(ParseResult arguments)
    {
        List<string> members = [.. (arguments.GetValue(_members) ?? []).Distinct()];
        members.ForEach(path => MemberPathParser.Parse(path));
        if (members.Count > 0 && Array.Find([_wholeGrains, _byValue, _unchecked], IsGiven) is { } option)
            throw new ArgumentException($"{option.Name} is only for a revert of whole entries. Leave it out, or leave out --member.");
        return members;

        bool IsGiven(Option<bool> one) => arguments.GetResult(one) is { Implicit: false };
    }

    private async Task<int> RevertMembersAsync(Revert revert, List<string> members, CancellationToken cancellationToken)
    {
        var (client, selection, plan, _, arguments, report) = revert;
        var isDry = arguments.GetValue(_dryRun);
        var run = new MemberRevertRun(client, selection, plan, members, report) { MaxCharacters = arguments.GetValue(_values) ? 4000 : 60 };
        using var keys = CreatePlannedKeys(arguments);
        await CheckAsync(() => run.PlanAsync(listsAll: isDry, keys, cancellationToken)).ConfigureAwait(false);
        NotePlan(revert, DescribeMembers(revert, run));
        RefuseDuplicates(keys, arguments);
        if (isDry || plan[RevertStep.PutBack] == 0)
            return FinishMembers(revert, run, hasWritten: false);

        Note(arguments, "A member also goes back if a user has changed it on purpose between the backups. --dry-run shows both values.");
        if (!arguments.GetValue(_yes))
            await ConfirmationPrompt.RequireAsync("Revert them?", arguments.InvocationConfiguration.Error, cancellationToken).ConfigureAwait(false);
        await AsIncompleteAsync(
            () => DataFiles.WithProgressAsync("Putting back", plan[RevertStep.PutBack], bar => run.WriteAsync(bar, cancellationToken)))
            .ConfigureAwait(false);
        return await CheckUniqueAsync(FinishMembers(revert, run, hasWritten: true), client, arguments, cancellationToken).ConfigureAwait(false);
    }
}
