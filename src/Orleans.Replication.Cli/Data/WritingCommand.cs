using System.CommandLine;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cli;

/// <summary>A command that writes the entries in a file, after it has checked all of them.</summary>
internal abstract class WritingCommand : DataCommand
{
    private readonly Option<bool> _unchecked = new("--unchecked")
    {
        Description = "Also stores values that the grain could not read, or would read differently.",
    };

    private readonly Option<string[]> _map = new("--map")
    {
        Description = "Stores the entries of one provider in another one of the same kind, or converts "
            + "between storage and states. Can be repeated.",
        HelpName = "FROM=TO",
    };

    private ImportFile? _file;

    protected WritingCommand(string name, string description) : base(name, description)
    {
        foreach (var option in (Option[])[_map, _unchecked, AllowDuplicates, Scratch])
            Options.Add(option);
    }

    protected ImportFile Input => _file!;

    protected abstract string PathOf(ParseResult arguments);

    /// <summary>Reads a pipe to its end before it connects, because the other command may take long.</summary>
    protected sealed override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        _file = await ImportFile.OpenAsync(
            DataFiles.Resolve(PathOf(arguments)), arguments.GetValue(Scratch)?.FullName, cancellationToken)
            .ConfigureAwait(false);
        await using (_file.ConfigureAwait(false))
            return await base.RunAsync(arguments, report, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns a request with the options that both commands have.</summary>
    protected ImportRequest RequestOf(ParseResult arguments)
    {
        var request = new ImportRequest { Unchecked = arguments.GetValue(_unchecked) };
        foreach (var pair in arguments.GetValue(_map) ?? [])
        {
            if (pair.Split('=', 2) is not [var from, var to]
                || (from.Split('/')[0] != to.Split('/')[0] && !DataNames.ChangesKind(from, to))
                || !request.Providers.TryAdd(from, to))
                throw new ArgumentException(
                    $"--map is '{pair}'. Write two providers of one kind, such as storage/Default=storage/orders, once. "
                    + "Only 'storage' and 'states' can also be mapped to each other.");
        }

        return request;
    }

    /// <summary>Prints what was stored differently from the file.</summary>
    protected static void NoteDifferences(ParseResult arguments, ImportRun write)
    {
        if (write.WithoutHolders is { Count: > 0 } locks)
        {
            Note(arguments, $"Locks, elections and semaphores that have lost holders: {locks.Count:N0}. The first is in line "
                + $"{locks.FirstLine}: {locks.First}. This cluster may have ended those tokens, so others can take them now.");
        }
    }

    /// <summary>Prints what the check has found, before anything is written.</summary>
    /// <param name="arguments">The command line.</param>
    /// <param name="check">The finished check.</param>
    /// <param name="hasOwnIds">True if this tool has printed the grain ids, so that they are not ambiguous.</param>
    protected static void NoteFindings(ParseResult arguments, ImportRun check, bool hasOwnIds)
    {
        if (check.Ambiguous is { Count: > 0 } ambiguous && !hasOwnIds)
        {
            Note(arguments, $"Integer keys in 'grain' are read as hexadecimal, and {ambiguous.Count:N0} of them look decimal. In line "
                + $"{ambiguous.FirstLine}, {ambiguous.First}. For decimal keys, write 'grainType' and 'integerKey' instead.");
        }

        if (check.Doubtful is { Count: > 0 } doubtful)
        {
            Note(arguments, $"Entries that do not fit their grain class: {doubtful.Count:N0}. "
                + $"The first starts in line {doubtful.FirstLine}: {doubtful.First}");
        }

        if (check.Untyped is { Count: > 0 } untyped)
        {
            Note(arguments, $"Entries whose values were not checked, because no grain class on the silo declares them: {untyped.Count:N0}. "
                + $"The first is in line {untyped.FirstLine}: {untyped.First}.");
            NoteAdvice(arguments, check.Advice);
        }
    }
}
