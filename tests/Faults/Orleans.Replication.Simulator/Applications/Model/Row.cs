using System.Collections.Immutable;
using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The numbers that a grain or a copy of it must have, and all that it may have.</summary>
internal sealed record Content(ImmutableSortedSet<int> Required, ImmutableSortedSet<int> Possible)
{
    public static readonly Content Empty = new([], []);

    /// <summary>What is known about data that is one of the two.</summary>
    public Content Or(Content other) => new(Required.Intersect(other.Required), Possible.Union(other.Possible));
}

/// <summary>One grain with its model. It is sent the numbers 1, 2, 3 and so on, one call at a time.</summary>
internal sealed class Row(Deployment deployment, Findings findings, Kind kind, string key)
{
    private readonly Caller _caller = kind.Open(GrainId.Create(kind.Type, key));

    /// <summary>The numbers without an answer. Their writes may take effect at any later time.</summary>
    private readonly HashSet<int> _open = [];
    private int _sent;
    private Receipt _highest;

    /// <summary>The content that an operator may put in place at any moment, and the first number since then.</summary>
    private (Content Content, int From)? _incoming;

    /// <summary>Counts the starts and ends of replacements. A call that overlaps one proves less.</summary>
    private int _epoch;

    public Kind Kind => kind;

    public GrainId Grain => GrainId.Create(kind.Type, key);

    public Content Content { get; private set; } = Content.Empty;

    /// <summary>True for a grain that is used only at the start and at the end, so that no call repairs its data.</summary>
    public bool IsDormant { get; init; }

    public TimeSpan WrittenAt { get; private set; }

    public string? LastError { get; private set; }

    private Simulation Sim => deployment.Sim;

    private Content Expected => _incoming is (var other, _) ? Content.Or(other) : Content;

    /// <param name="through">The node that calls the grain; null for any.</param>
    /// <returns>False if the call has failed.</returns>
    public async Task<bool> AddAsync(Node? through = null)
    {
        var (number, epoch) = (++_sent, _epoch);
        _open.Add(number);
        Content = Content with { Possible = Content.Possible.Add(number) };
        try
        {
            var receipt = await deployment.CallAsync(services => _caller.AddAsync(services, number), through);
            Sim.Detail($"{this} has added {number}: {receipt}");
            Sim.Count("acknowledged grain calls");
            _open.Remove(number);
            if (epoch == _epoch)
                Content = Content with { Required = Content.Required.Add(number) };
            WrittenAt = Sim.Now;
            CheckRising(receipt);
            return true;
        }
        catch (Exception e)
        {
            if (e is ReplicationUnavailableException && kind.Is(Traits.Refuses) && _open.Remove(number))
                Content = Content with { Possible = Content.Possible.Remove(number) };
            Failed($"adding {number}", e);
            return false;
        }
    }

    /// <summary>Reads the grain. Reports a difference at once, unless it may still disappear.</summary>
    /// <returns>The failure of the call, or a difference that is not reported yet.</returns>
    public async Task<Finding?> ReadAsync()
    {
        var (before, epoch) = (Expected, _epoch);
        int[] read;
        try
        {
            read = await deployment.CallAsync(_caller.ReadAsync);
        }
        catch (Exception e)
        {
            return Failed("reading", e);
        }

        Sim.Scheduler.Mix(read.Length);
        var finding = _epoch - epoch > 1 ? null : Compare(read, before.Or(Expected));

        // Events arrive in order. So a missing one is lost when a later one is there.
        var hasGap = kind.Is(Traits.Streamed) && finding?.Rule == ApplicationRules.Kept && read.Contains(before.Required.Max);
        if (finding is null || !(kind.Is(Traits.Fresh) || hasGap))
            return finding;
        Report(finding);
        return null;
    }

    /// <summary>Like <see cref="ReadAsync"/>, through the index of the numbers, if there is one.</summary>
    /// <returns>The failure of the query.</returns>
    public Task<Finding?> QueryAsync() => kind.Type == "batched"
        ? QueryAsync(Declarations.BatchedIndexOf(deployment.Settings), state => state.All)
        : QueryAsync(Declarations.IndexOf(kind, deployment.Settings), state => state.All);

    private async Task<Finding?> QueryAsync<TState>(StateIndex<TState, int>? index, Func<TState, List<int>> numbersOf)
    {
        if (index is null)
            return null;
        var (before, epoch, query) = (Expected, _epoch, new IndexQuery<int> { Limit = 1000, Descending = Sim.Chance(0.5) });
        IndexPage<int> page;
        try
        {
            page = await deployment.CallAsync(services => AskAsync(services.GetRequiredService<IStateIndexes>()));
        }
        catch (Exception e)
        {
            Sim.Count("refused queries");
            return Found(Visitors.Ends, $"{e.GetType().Name}: {e.Message}");
        }

        Sim.Count("answered queries");
        var (keys, expected) = (page.Hits.Where(hit => hit.Grain == Grain).Select(hit => hit.Key), before.Or(Expected));
        var indexed = expected with { Required = [.. expected.Required.Where(number => number <= Declarations.MaxIndexed)] };
        if (_epoch - epoch <= 1 && Compare([.. query.Descending ? keys.Reverse() : keys], indexed) is { } finding)
            Report(finding with { Rule = Visitors.Answers });
        return null;

        // A client lacks the serializer of grain storage.
        async Task<IndexPage<int>> AskAsync(IStateIndexes indexes)
        {
            if (kind.Type == "stored" || _sent % 2 == 0)
                return await indexes.QueryAsync(index, query);
            var hits = (await indexes.QueryStatesAsync(index, query)).Hits.Where(hit => numbersOf(hit.State).Contains(hit.Key));
            return new([.. hits.Select(hit => new IndexHit<int>(hit.Key, hit.Grain))], null, IsPartial: false);
        }
    }

    /// <summary>Begins a read of this grain's data that runs beside its writes.</summary>
    /// <returns>Call it at the end of the read. It returns what the read may have seen; null if that is unknown.</returns>
    public Func<Content?> BeginRead()
    {
        var before = Expected;
        var epoch = _epoch;
        return () => _epoch - epoch <= 1 ? before.Or(Expected) : null;
    }

    /// <summary>Requires that the grain accepts a write, and then has all its numbers.</summary>
    public async Task CheckAsync()
    {
        var hasWritten = false;
        var finding = await Patience.RetryAsync(Sim, async () =>
        {
            hasWritten = hasWritten || await AddAsync();
            return hasWritten ? await ReadAsync() : Found(ApplicationRules.Answers, LastError!);
        });
        if (finding is not null)
            Report(finding);
        await QueryAsync();
    }

    /// <summary>From now on, the grain may have this content in place of its own.</summary>
    public void BeginReplacing(Content content) => (_incoming, _epoch) = ((content, _sent), _epoch + 1);

    /// <param name="isDone">True if the content is in place, false if nothing was changed, null if that is unknown.</param>
    /// <param name="keepsOthers">True if numbers that the new content lacks may stay.</param>
    public void EndReplacing(bool? isDone, bool keepsOthers = false)
    {
        var (content, from) = _incoming!.Value;
        var kept = Content.Possible.Where(number => keepsOthers || number >= from || _open.Contains(number));
        Content = isDone switch
        {
            true => content with { Possible = content.Possible.Union(kept) },
            false => Content,
            null => Expected,
        };
        (_incoming, _epoch) = (null, _epoch + 1);
    }

    public Finding? Compare(int[] read, Content expected)
    {
        var (lost, foreign) = (expected.Required.Except(read), read.Except(expected.Possible).ToList());
        var has = $"It has [{string.Join(' ', read)}].";
        return foreign.Count > 0 ? Found(ApplicationRules.Unchanged, $"[{string.Join(' ', foreign)}] must not be there. {has}")
            : lost.Count > 0 ? Found(ApplicationRules.Kept, $"[{string.Join(' ', lost)}] is lost. {has}")
            : read.Distinct().Count() < read.Length || !read.Where(expected.Required.Contains).SequenceEqual(expected.Required)
                ? Found(ApplicationRules.Once, has)
                : null;
    }

    public Finding Found(string rule, string text) => new(rule, ToString(), text);

    public void Report(Finding finding) => findings.Report(finding);

    public override string ToString() => $"{kind.Type}/{key}";

    private void CheckRising(Receipt receipt)
    {
        if ((receipt.Version != 0 && receipt.Version <= _highest.Version) || (receipt.Token != 0 && receipt.Token < _highest.Token))
            Report(Found(ApplicationRules.Rising, $"{receipt} follows {_highest}."));
        _highest = new(Math.Max(receipt.Version, _highest.Version), Math.Max(receipt.Token, _highest.Token));
    }

    private Finding Failed(string call, Exception error)
    {
        LastError = $"{call}: {error.GetType().Name}: {error.Message} {error.InnerException?.Message}";
        Sim.Detail($"{this} has failed {LastError}");
        Sim.Count("failed grain calls");
        return Found(ApplicationRules.Answers, LastError);
    }
}
