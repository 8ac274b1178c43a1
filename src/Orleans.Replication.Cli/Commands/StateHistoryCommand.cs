using System.CommandLine;
using System.Diagnostics;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary><c>state history</c>: shows at which recovery points the entries of a grain have changed.</summary>
internal sealed class StateHistoryCommand : DataCommand
{
    private readonly Argument<string> _grain = DataFiles.Verbatim("GRAIN", StateCommands.GrainText);
    private readonly Argument<string> _name = StateCommands.OptionalName();
    private readonly Option<DirectoryInfo> _from = new("--from")
    {
        Description = "The folder of the scheduled backups, or a copy of their bucket or container.",
        HelpName = "FOLDER",
        Required = true,
    };
    private readonly Option<string?> _since = new("--since")
    {
        Description = $"Begins at the newest point that is not later: {PointTime.Forms}. Default: the newest full backup.",
        HelpName = "TIME",
    };
    private readonly Option<string?> _until = new("--until")
    {
        Description = "Ends at the newest point that is not later. Default: the newest point.",
        HelpName = "TIME",
    };
    private readonly Option<string?> _history = new("--history")
    {
        Description = "The cluster, as 'points' names it. Needed only if the folder has several for that time.",
        HelpName = "NAME",
    };

    public StateHistoryCommand() : base(
        "history",
        """
        Prints each recovery point at which an entry of a grain differs from the point before, and the members that differ.

        Long values are cut; --json has them whole. A collection shows its size. Exit code 3 means a gap.
        Needs a silo only to show binary values as JSON.
        """)
    {
        Arguments.Add(_grain);
        Arguments.Add(_name);
        foreach (var option in (Option[])[_from, _since, _until, _history, Provider, Scratch])
            Options.Add(option);
        DescribeDecodingTimeout();
    }

    protected override bool OnlyPrints => true;

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var path = arguments.GetRequiredValue(_from).FullName;
        if (!Directory.Exists(path))
            throw new ArgumentException($"'{path}' is not a folder. Name the folder with the backups. Copy a bucket to one first.");
        var folder = await PointFolder.ReadAsync(path, cancellationToken).ConfigureAwait(false);
        var since = PointTime.Parse(_since.Name, arguments.GetValue(_since), folder);
        var until = PointTime.Parse(_until.Name, arguments.GetValue(_until), folder);
        var period = new PointPeriod(folder, since, until, arguments.GetValue(_history));
        var filter = new StateFilter
        {
            Provider = arguments.GetValue(Provider),
            Name = arguments.GetValue(_name) is { } name ? ListedText.Parse(name) : null,
        };

        var silo = new DecodingSilo(patience => ConnectAsync(arguments, patience, cancellationToken));
        await using var closing = silo.ConfigureAwait(false);
        using var values = new ShownValues(silo.ConnectAsync, note => Note(arguments, note));
        using var readers = new PointReaders(folder, period.Files, arguments.GetValue(Scratch)?.FullName);
        var history = new GrainHistory(arguments.GetRequiredValue(_grain), filter, values, report);
        HashSet<string> gaps = [];
        foreach (var file in period.Files)
        {
            NoteGap(period.FindGapBefore(file));
            if (file.Gap is not null)
                continue;
            try
            {
                var reader = await readers.OpenAsync(file, cancellationToken).ConfigureAwait(false);
                await history.AddAsync(file, reader, cancellationToken).ConfigureAwait(false);
            }
            catch (InvalidDataException error)
            {
                NoteGap(error.Message);
            }
        }

        foreach (var gap in period.FindOtherGaps())
            NoteGap(gap);
        Finish(history, period, filter, arguments);
        OtherPoints.Warn(arguments.InvocationConfiguration.Error, folder, period.Files[^1], arguments.GetValue(_history));
        return gaps.Count > 0 ? ExitCodes.Damaged : history.HasEntries ? ExitCodes.Done : ExitCodes.NotDone;

        void NoteGap(string? gap)
        {
            if (gap is not null && gaps.Add(gap))
                Note(arguments, $"GAP: {gap} The points that need it are left out.");
        }
    }

    protected override Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken) =>
        throw new UnreachableException("The command connects only to decode values.");

    private void Finish(GrainHistory history, PointPeriod period, StateFilter filter, ParseResult arguments)
    {
        if (history.Points.Count > 0)
        {
            Note(arguments, $"Compared {history.Points.Count:N0} point(s), from {PointFolder.Show(history.Points[0].Time)} "
                + $"to {PointFolder.Show(history.Points[^1].Time)}.");
        }

        foreach (var note in period.DescribeEnds())
            Note(arguments, note);
        if (history is not { HasEntries: false, Map: { } map })
            return;
        if (arguments.GetValue(Provider) is { } provider && !map.Providers.Any(known => known.Has(provider)))
            throw new ArgumentException(map.Unknown(provider));
        Note(arguments, $"{arguments.GetValue(_grain)} has no such entry at these points. 'state list' shows the grain ids. "
            + "Orleans prints integer keys in hexadecimal.");
        NoteAdvice(arguments, NameAdvice.For(map, filter, history.Grain));
    }
}
