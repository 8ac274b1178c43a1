namespace Orleans.Replication.Benchmarks.Load;

/// <summary>
/// Puts load on a system until its silos have compiled their optimized code. With several silos on few cores, that takes half
/// a minute, and until then the rate is a fraction of the final one.
/// </summary>
internal static class WarmUp
{
    private const int MaxSteps = 45;
    private const int FewMethods = 150;

    private static readonly TimeSpan Step = TimeSpan.FromSeconds(2);

    /// <param name="quietSteps">The steps in a row in which hardly any method may be compiled.</param>
    /// <param name="limit">Replaces the time of <see cref="MaxSteps"/>.</param>
    public static async Task WarmUpAsync(
        this ILoadedSystem system, int callers, CancellationToken cancellationToken, int quietSteps = 1, TimeSpan? limit = null)
    {
        var maxSteps = limit / Step ?? MaxSteps;
        for (var (step, quiet) = (0, 0); step < maxSteps && quiet < quietSteps; step++)
        {
            var round = await system.RunAsync(callers, Step, cancellationToken);
            quiet = step > 0 && round.CompiledMethods <= FewMethods ? quiet + 1 : 0;
        }
    }
}
