using System.Collections.Concurrent;
using System.Reflection;
using Xunit.v3;

namespace Orleans.Replication.Tests.Silos;

/// <summary>Cancels the token of a test that runs too long. A test that waits with this token then fails with its stack trace and its log, before <c>build/test.sh</c> stops the whole run.</summary>
/// <remarks>A test project applies it with an <c>AssemblyAttribute</c> in its project file.</remarks>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class TestTimeLimitAttribute : BeforeAfterTestAttribute
{
    // With these variables, the moves from other stores and the backups run at a large size.
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(
        (Environment.GetEnvironmentVariable("MOVED_STATES") ?? Environment.GetEnvironmentVariable("REPLICATION_BACKUP_ROUNDS")) is null ? 8 : 120);
    private static readonly ConcurrentDictionary<IXunitTest, Timer> Timers = [];

    public override void Before(MethodInfo methodUnderTest, IXunitTest test)
    {
        var context = TestContext.Current;
        Timers[test] = new Timer(_ => context.CancelCurrentTest(), null, Limit, Timeout.InfiniteTimeSpan);
    }

    public override void After(MethodInfo methodUnderTest, IXunitTest test)
    {
        if (Timers.TryRemove(test, out var timer))
            timer.Dispose();
    }
}
