using System.Globalization;
using System.Runtime;

namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>The work of .NET runtimes since their start.</summary>
/// <param name="PoolItems">Work items that the thread pool has run.</param>
/// <param name="AllocatedBytes">Managed memory that was allocated.</param>
/// <param name="CompiledMethods">Methods that were compiled, or compiled again with optimizations.</param>
internal readonly record struct RuntimeCounters(long PoolItems, long AllocatedBytes, long CompiledMethods)
{
    public static RuntimeCounters Now() =>
        new(ThreadPool.CompletedWorkItemCount, GC.GetTotalAllocatedBytes(), JitInfo.GetCompiledMethodCount());

    public static RuntimeCounters operator +(RuntimeCounters left, RuntimeCounters right) =>
        new(left.PoolItems + right.PoolItems, left.AllocatedBytes + right.AllocatedBytes, left.CompiledMethods + right.CompiledMethods);

    public static RuntimeCounters operator -(RuntimeCounters left, RuntimeCounters right) =>
        new(left.PoolItems - right.PoolItems, left.AllocatedBytes - right.AllocatedBytes, left.CompiledMethods - right.CompiledMethods);

    public static RuntimeCounters Parse(string text)
    {
        var numbers = Array.ConvertAll(text.Split(' '), number => long.Parse(number, CultureInfo.InvariantCulture));
        return new(numbers[0], numbers[1], numbers.ElementAtOrDefault(2));
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{PoolItems} {AllocatedBytes} {CompiledMethods}");
}
