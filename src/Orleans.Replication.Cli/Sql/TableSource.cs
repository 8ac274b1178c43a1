using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>The rows of a table in a file with JSON Lines.</summary>
internal sealed record FetchedTable(string Path, RowsReply Rows);

/// <summary>Gets the tables and their rows from the silos. If the first silo lacks a grain class, it asks the other members.</summary>
/// <param name="prefix">The start of the keys to read; empty for all.</param>
/// <param name="warn">Receives a note for a table that may lack rows; null to refuse such a table.</param>
internal sealed class TableSource(AdminClient first, string prefix, Action<string>? warn) : IAsyncDisposable
{
    private readonly List<(AdminClient Client, IReadOnlyList<StateTable> Tables)> _others = [];

    /// <summary>The members that were not asked yet; null before the first table needs one.</summary>
    private Queue<MemberStatus>? _unasked;
    private int _unreachable;
    private bool _withColumns;

    public Task<IReadOnlyList<StateTable>> ListAsync(bool withColumns, CancellationToken cancellationToken)
    {
        _withColumns = withColumns;
        return ListAsync(first, cancellationToken);
    }

    /// <summary>Returns a listed table as a silo with its class describes it.</summary>
    public async Task<StateTable> DescribeAsync(StateTable table, CancellationToken cancellationToken) =>
        (await FindAsync(table, cancellationToken).ConfigureAwait(false)).Table;

    /// <param name="name">The table's name, for errors.</param>
    /// <param name="progressed">Receives the number of rows so far.</param>
    /// <exception cref="AdminException">The table or one of its states cannot be read.</exception>
    public async Task<FetchedTable> FetchAsync(
        StateTable listed, string name, string path, Action<long> progressed, CancellationToken cancellationToken)
    {
        var (client, table) = await FindAsync(listed, cancellationToken).ConfigureAwait(false);
        if (table.Problem.Length > 0)
            throw new AdminException(ExitCodes.NotDone, $"The table {name} cannot be queried. {table.Problem}");
        using var file = PrivateFile.Create(path);
        using var rows = new CountedLines(file, progressed);
        var request = new RowsRequest { GrainType = table.GrainType, StateName = table.StateName, KeyPrefix = prefix };
        var reply = await client.AskRowsAsync(new() { Rows = request }, rows, cancellationToken).ConfigureAwait(false);
        if (reply.UncertainRows == 0)
            return new(path, reply.Rows);

        var doubt = $"{reply.UncertainRows:N0} rows of a former store may belong to the table {name}, but their grain is not certain.";
        if (warn is null)
            throw new AdminException(ExitCodes.NotDone, $"{doubt} A grain takes its row at its first call. --partial answers without them.");
        warn($"{doubt} They are left out.");
        return new(path, reply.Rows);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var (client, _) in _others)
            await client.DisposeAsync().ConfigureAwait(false);
    }

    private async Task<IReadOnlyList<StateTable>> ListAsync(AdminClient client, CancellationToken cancellationToken)
    {
        var request = new DataRequest { Tables = new() { WithColumns = _withColumns } };
        return (await client.AskRowsAsync(request, rows: null, cancellationToken).ConfigureAwait(false)).Tables;
    }

    private async Task<(AdminClient Client, StateTable Table)> FindAsync(StateTable table, CancellationToken cancellationToken)
    {
        if (!table.NeedsOtherSilo)
            return (first, table);
        for (var at = 0; at < _others.Count || await AskNextAsync(cancellationToken).ConfigureAwait(false); at++)
        {
            var (client, tables) = _others[at];
            var found = tables.FirstOrDefault(one => one.GrainType == table.GrainType && one.StateName == table.StateName);
            if (found is { NeedsOtherSilo: false })
                return (client, found);
        }

        var silent = _unreachable == 0 ? "" : $" Of the other members, {_unreachable} did not answer.";
        return (first, new(table) { Problem = table.Problem + silent });
    }

    /// <returns>False if no further member answers.</returns>
    private async Task<bool> AskNextAsync(CancellationToken cancellationToken)
    {
        if (_unasked is null)
        {
            var status = (await first.AskAsync(new() { Status = new() }, cancellationToken).ConfigureAwait(false)).Status;
            _unasked = new(status.Groups[0].Members.Where(member => member.PeerId != status.PeerId));
        }

        while (_unasked.TryDequeue(out var member))
        {
            AdminClient? client = null;
            try
            {
                client = await first.ConnectToAsync(member, cancellationToken).ConfigureAwait(false);
                _others.Add((client, await ListAsync(client, cancellationToken).ConfigureAwait(false)));
                return true;
            }
            catch (AdminException)
            {
                _unreachable++;
                if (client is not null)
                    await client.DisposeAsync().ConfigureAwait(false);
            }
        }

        return false;
    }

    private sealed class CountedLines(FileStream file, Action<long> progressed) : OutputStream
    {
        private long _lines;

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            try
            {
                file.Write(buffer);
            }
            catch (IOException error)
            {
                // The client would take this error for a lost connection.
                throw new AdminException(ExitCodes.NotDone, $"The rows cannot be stored: {error.Message} Choose a folder with --scratch.", error);
            }

            _lines += buffer.Count((byte)'\n');
            progressed(_lines);
        }
    }
}
