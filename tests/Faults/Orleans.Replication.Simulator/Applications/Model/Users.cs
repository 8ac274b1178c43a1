namespace Orleans.Replication.Simulator.Applications;

/// <summary>The callers of the application. They write and read until they are paused.</summary>
internal sealed class Users(Deployment deployment, IReadOnlyList<Row> rows)
{
    private TaskCompletionSource _paused = new();
    private Task _calling = Task.CompletedTask;

    /// <summary>The cluster version, as far as the operator has raised it.</summary>
    public int Version { get; set; } = deployment.Settings.Version;

    public IReadOnlyList<Row> Rows => rows;

    private Simulation Sim => deployment.Sim;

    public void Start()
    {
        _paused = new();
        _calling = Task.WhenAll(Rows.Where(row => !row.IsDormant).Select(CallAsync));
    }

    /// <summary>Waits until all calls have ended.</summary>
    public async Task PauseAsync()
    {
        _paused.TrySetResult();
        if (await Task.WhenAny(_calling, Sim.Delay(Patience.Limit)) != _calling)
            Sim.Fail(ApplicationRules.Answers, "A call does not end.");
        await _calling;
    }

    /// <summary>Pauses, and requires that each grain answers and agrees with its model.</summary>
    public async Task CheckAsync(bool wakesAll = false)
    {
        await PauseAsync();
        _calling = Task.WhenAll(Rows.Where(row => wakesAll || !row.IsDormant).Select(row => row.CheckAsync()));
        await _calling;
    }

    /// <summary>Returns what a backup or an export has, if it is taken by <paramref name="take"/>.</summary>
    public async Task<Dictionary<Row, Content>> CopyAsync(Func<Task> take)
    {
        var before = rows.ToDictionary(row => row, row => row.Content);
        await take();
        return rows.ToDictionary(row => row, row => before[row].Or(row.Content));
    }

    /// <summary>The calls are frequent at first, when the operator's act begins.</summary>
    private async Task CallAsync(Row row)
    {
        for (var began = Sim.Now; !_paused.Task.IsCompleted;)
        {
            await (Sim.Chance(0.6) ? row.AddAsync() : (Task)row.ReadAsync());
            await row.QueryAsync();
            await CountedRows.CheckAsync(deployment, [.. rows.Where(other => other.Kind.Type == row.Kind.Type)]);
            await Task.WhenAny(_paused.Task, Sim.Delay(Sim.Between(0.03, 1) * (Ms(400) + (Sim.Now - began))));
        }
    }
}
