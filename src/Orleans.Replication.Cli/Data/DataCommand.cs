using System.CommandLine;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Cli;

/// <summary>
/// A command for the data of grains. The catalog finds the groups. Messages may quote that data, so they are made
/// printable.
/// </summary>
internal abstract class DataCommand : RemoteCommand
{
    protected DataCommand(string name, string description) : base(name, description) =>
        Options.First(option => option.Name == "--group").Hidden = true;

    protected Option<string?> Provider { get; } = new("--provider")
    {
        Description = "Only this provider, as 'catalog' names it (storage/Default), or this kind of providers (storage).",
        HelpName = "NAME",
    };

    protected Option<DirectoryInfo?> Scratch { get; } = new("--scratch")
    {
        Description = "The folder for an unpacked backup, a copy of the standard input, or output that is read slowly. "
            + "Default: the system's temporary folder.",
        HelpName = "DIR",
    };

    protected Option<bool> AllowDuplicates { get; } = new("--allow-duplicates")
    {
        Description = "Also writes if several states then have the same key of a unique index, and lists them. For a repair.",
    };

    /// <summary>For a command that has a <see cref="DecodingSilo"/>: adds its default to the help of <c>--timeout</c>.</summary>
    protected void DescribeDecodingTimeout() => Options.First(option => option.Name == "--timeout").Description +=
        $" With --from, where the silo only decodes binary values: {DecodingSilo.DefaultTimeout.TotalSeconds}.";

    protected static void Note(ParseResult arguments, string text) =>
        arguments.InvocationConfiguration.Error.WriteLine(DataFiles.Printable(text));

    /// <summary>Prints the nearest known names, if there are any.</summary>
    protected static void NoteAdvice(ParseResult arguments, string advice)
    {
        if (advice.Length > 0)
            Note(arguments, advice);
    }

    /// <returns>Null if the operator allows duplicates.</returns>
    protected PlannedKeys? CreatePlannedKeys(ParseResult arguments) =>
        arguments.GetValue(AllowDuplicates) ? null : new(arguments.GetValue(Scratch)?.FullName);

    /// <summary>The last step before a command writes states.</summary>
    /// <exception cref="AdminException">It would give a key of a unique index to a second state.</exception>
    protected static void RefuseDuplicates(PlannedKeys? keys, ParseResult arguments) =>
        DuplicateKeys.Refuse(keys?.FindDuplicates() ?? [], text => Note(arguments, text));

    /// <summary>
    /// Ends a command that has written states. Returns its exit code, or 1 if a unique index has duplicates that were not allowed.
    /// </summary>
    protected async Task<int> CheckUniqueAsync(int exitCode, AdminClient client, ParseResult arguments, CancellationToken cancellationToken)
    {
        var isClean = await DuplicateKeys.CheckAsync(client, text => Note(arguments, text), cancellationToken).ConfigureAwait(false);
        return isClean || arguments.GetValue(AllowDuplicates) ? exitCode : ExitCodes.NotDone;
    }

    /// <returns>0 for <c>none</c>.</returns>
    protected static long ParseETag(string text) => text == "none" ? 0
        : VersionETag.TryParse(text, out var version) && version > 0 ? version
        : throw new ArgumentException($"--etag is '{text}'. Write the number that 'state get' or 'state list' shows, or 'none'.");

    /// <summary>Runs a step that writes nothing, and adds that to its errors.</summary>
    protected static async Task CheckAsync(Func<Task> check)
    {
        try
        {
            await check().ConfigureAwait(false);
        }
        catch (Exception error) when (error is AdminException or ArgumentException)
        {
            var message = error.Message.Replace(" The request may still have an effect.", "", StringComparison.Ordinal);
            throw new AdminException(
                (error as AdminException)?.ExitCode ?? ExitCodes.WrongArguments, $"{message} Nothing was written.", error);
        }
    }

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        try
        {
            if (arguments.GetResult("--group") is System.CommandLine.Parsing.OptionResult { Implicit: false })
                throw new ArgumentException(
                    "This command finds the groups in the catalog. Leave out --group. --provider selects data.");
            return await base.RunAsync(arguments, report, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is AdminException or ArgumentException)
        {
            throw new AdminException(
                (error as AdminException)?.ExitCode ?? ExitCodes.WrongArguments, DataFiles.Printable(error.Message), error);
        }
    }
}
