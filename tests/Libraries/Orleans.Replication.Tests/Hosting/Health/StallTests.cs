using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Tests.Hosting.Health;

/// <summary>What counts as a stall, and what is only slow. Each check stands for one second.</summary>
public sealed class StallTests
{
    private static readonly string Folder = Path.GetFullPath("stalled-data");

    private readonly DiskStalls _disk = new(Folder, TimeSpan.FromSeconds(20), NullLogger.Instance);
    private readonly ProgressStalls _progress = new(NullLogger.Instance);

    [Theory]
    [InlineData(100, false, 20)]
    [InlineData(32 << 20, false, 52)]
    [InlineData(0, true, 160)]
    public void A_disk_is_stalled_from_the_limit_for_its_work_until_the_work_ends(long bytes, bool isOfDatabase, int seconds)
    {
        using var work = DiskWork.Begin(Path.Combine(Folder, "log"), bytes, isOfDatabase);
        for (var i = 0; i < seconds; i++)
            _disk.Check([work]);
        Assert.Null(_disk.Problem);
        _disk.Check([work]);
        Assert.Contains(Folder, _disk.Problem, StringComparison.Ordinal);
        _disk.Check([]);
        Assert.Null(_disk.Problem);
    }

    [Fact]
    public void Slow_flushes_a_waiting_database_and_other_folders_are_not_a_stall()
    {
        using var elsewhere = DiskWork.Begin(Folder + "2", 0);
        using var waiting = DiskWork.Begin(Folder, 0, isOfDatabase: true);
        for (var turn = 0; turn < 20; turn++)
        {
            using var flush = DiskWork.Begin(Folder, 0);
            using var other = DiskWork.Begin(Folder, 0, isOfDatabase: true);
            for (var i = 0; i < 19; i++)
                _disk.Check([elsewhere, waiting, flush, other]);
            Assert.Null(_disk.Problem);
        }
    }

    [Fact]
    public void Idle_and_slow_groups_make_progress()
    {
        Assert.Empty(Run(100, committed: 0, areWaiting: false));
        for (var committed = 1; committed < 10; committed++)
            Assert.Empty(Run(9, committed, areWaiting: true));
    }

    [Fact]
    public void The_waits_of_callers_that_retry_add_up_until_a_write_is_committed()
    {
        Run(5, committed: 1, areWaiting: true);
        Assert.Empty(Run(5, committed: 1, areWaiting: false));
        Assert.Equal(["default"], Run(5, committed: 1, areWaiting: true));
        Assert.Empty(Run(1, committed: 2, areWaiting: true));
    }

    [Fact]
    public void A_stall_ends_when_the_group_becomes_idle()
    {
        Assert.NotEmpty(Run(10, committed: 1, areWaiting: true));
        Assert.Empty(Run(31, committed: 1, areWaiting: false));
    }

    private IReadOnlyList<string> Run(int seconds, long committed, bool areWaiting)
    {
        for (var i = 0; i < seconds; i++)
            _progress.Check([new("default", committed, areWaiting, TimeSpan.FromSeconds(10))]);
        return _progress.Stalled;
    }
}
