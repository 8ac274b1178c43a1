using System.Globalization;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Members;

namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>
/// Random tests of a log with several groups. The disk can stop at any step, and may keep any part of the data that was not flushed (<see cref="SimulatedDisk"/>). After each
/// restart, the log of every group must be the last acknowledged one, or the result of one of the records that were being written. A seed determines each run.
/// </summary>
[Trait("Takes", "long")]
public sealed class LogCrashTests
{
    private const int Runs = 3000;

    /// <summary>To repeat a failed run, set this to the seed in its error message.</summary>
    private const string SeedVariable = "LOG_CRASH_SEED";

    [Fact]
    public async Task No_acknowledged_data_is_lost_if_the_machine_stops_at_any_step()
    {
        var seeds = Environment.GetEnvironmentVariable(SeedVariable) is { } seed ? [int.Parse(seed, CultureInfo.InvariantCulture)] : Enumerable.Range(1, Runs);
        await Parallel.ForEachAsync(seeds, async (each, _) =>
        {
            try
            {
                await new Run(each).GoAsync();
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"Seed {each} fails. Repeat it with {SeedVariable}={each}. {e.Message}", e);
            }
        });
    }

    /// <summary>The content of a group's log at one moment.</summary>
    /// <param name="Base">The last entry of the snapshot before the log.</param>
    /// <param name="Entries">The term and the length of each entry after the snapshot.</param>
    /// <param name="Term">The member's term.</param>
    /// <param name="Vote">The candidate that the member has voted for in this term.</param>
    private sealed record Contents((long Index, long Term) Base, IReadOnlyList<(long Term, int Length)> Entries, long Term, string? Vote)
    {
        public long Last => Base.Index + Entries.Count;

        public long LastTerm => Entries is [.., var last] ? last.Term : Base.Term;

        public long TermOf(long index) => index == Base.Index ? Base.Term : Entries[(int)(index - Base.Index - 1)].Term;

        public Contents CutFrom(long index) => this with { Entries = [.. Entries.Take((int)(index - Base.Index - 1))] };

        public Contents Put(long term, int length) => this with { Entries = [.. Entries, (term, length)] };

        public override string ToString() => $"{Base.Index}/{Base.Term} [{string.Join(' ', Entries.Select(entry => $"{entry.Term}:{entry.Length}"))}] term {Term} vote {Vote}";
    }

    private sealed class Run(int seed)
    {
        private const int SegmentBytes = 8 << 10;
        public static readonly string[] Candidates = ["a", "b", "c"];

        private readonly Random _random = new(seed);
        private readonly List<Group> _groups = [new(1), new(2), new(3)];

        public async Task GoAsync()
        {
            var disk = new SimulatedDisk(_random);
            for (var life = 0; life < 4; life++)
            {
                // The first steps after a start belong to the recovery.
                disk.StepsLeft = _random.Next(1, 300);
                try
                {
                    await LiveAsync(disk);
                }
                catch (IOException)
                {
                    // The machine has stopped.
                }

                disk.Restart();
                using (var recovered = NodeLog.Open(disk, SegmentBytes, hasWriter: false))
                {
                    foreach (var group in _groups)
                        await group.VerifyAsync(recovered);
                }

                disk.Restart();
            }
        }

        private async Task LiveAsync(SimulatedDisk disk)
        {
            using var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false);
            foreach (var group in _groups)
                await group.OpenAsync(log);

            // One group is rarely used, so that its records must be copied to new segments.
            var (mostLiveBytes, before) = (0L, log.SegmentCount);
            for (var round = 0; round < 400; round++)
            {
                var changes = _groups.Where(group => _random.Next(group.Id == 3 ? 40 : 2) == 0).Select(group => group.Change(_random, Candidates)).ToList();
                var purge = _random.Next(60) == 0 ? log.PurgeAsync(CancellationToken.None) : Task.CompletedTask;
                while (log.WriteWaiting())
                {
                    // Several batches are written when a segment is full.
                }

                await Task.WhenAll([.. changes, purge]);
                foreach (var group in _groups)
                    await group.SettleAsync(_random);
                mostLiveBytes = Math.Max(mostLiveBytes, _groups.Sum(group => group.LiveBytes));
                Assert.InRange(log.SegmentCount, 2, Math.Max(before, 48 + (4 * mostLiveBytes / SegmentBytes)));
            }
        }
    }

    private sealed class Group(long id) : IStateMachine
    {
        /// <summary>The last acknowledged content, followed by the content after each record that is being written.</summary>
        private readonly List<Contents> _possible = [new Contents(default, [], 0, null)];

        /// <summary>The entries that a snapshot contains, by index and term. Only they may be in the tail.</summary>
        private readonly HashSet<(long Index, long Term)> _replaced = [];

        private GroupLog? _log;
        private long _applied;
        private long _committed;
        private bool _isBegun;
        private bool _isVoteBegun;

        public long Id => id;

        public (long Index, long Term) LastSnapshot { get; private set; }

        /// <summary>The number of log bytes that the group needs.</summary>
        public long LiveBytes => _possible[^1].Entries.Sum(entry => entry.Length + LogRecord.HeaderBytes + 8L);

        private IPersistentState State => (IPersistentState)(object)_log!;

        public async Task OpenAsync(NodeLog log)
        {
            // At its start, a member installs a snapshot that is newer than its state.
            _applied = Math.Max(_applied, LastSnapshot.Index);
            _log = GroupLog.Create(new GroupLogOptions(log, log.Find(id), this, TestLog.Format, new ConfigurationHistory(new LoggedConfiguration(0, TestLog.Bootstrap), applied: null))
            {
                StateIndex = _applied,
                Tail = () => new LogTail(new(Bytes: id == 1 ? 8 << 10 : 0, Entries: 20), default, null),
                Begun = _isBegun ? null : () => _isBegun = true,
                VoteBegun = _isVoteBegun ? null : () => _isVoteBegun = true,
            }, new TestOwner());
            await _log.InitializeAsync();
        }

        /// <summary>Opens the log after a stop. Checks that its content is one of the possible ones.</summary>
        public async Task VerifyAsync(NodeLog log)
        {
            await OpenAsync(log);
            var terms = Enumerable.Range(0, (int)(State.LastEntryIndex - LastSnapshot.Index)).Select(i => _log!.GetTerm(LastSnapshot.Index + 1 + i)).ToList();
            var lengths = new List<int>();
            while (_log!.Read(LastSnapshot.Index + 1 + lengths.Count) is { Count: > 0 } read)
                lengths.AddRange(read.Select(entry => ((DotNext.IO.IDataTransferObject)entry).TryGetMemory(out var payload) && payload.Span.IndexOfAnyExcept((byte)id) < 0 ? payload.Length : -1));
            var vote = Run.Candidates.Where(candidate => State.IsVotedFor(MemberIds.Of(candidate))).ToList();
            var found = new Contents(LastSnapshot, [.. terms.Zip(lengths)], State.Term, vote.Count == 1 ? vote[0] : null);
            var known = _possible.FindLastIndex(possible => Forget(possible).ToString() == found.ToString());
            if (known < 0)
                Assert.Fail($"Group {id} has {found}; possible are: {string.Join(" | ", _possible.Select(Forget))}");
            Assert.InRange(State.LastCommittedEntryIndex, Math.Max(LastSnapshot.Index, _applied), _committed);
            for (var index = LastSnapshot.Index; _log.Read(index) is [var entry, ..]; index--)
                Assert.Contains((index, entry.Term), _replaced);
            (_possible[0], _committed) = (found, State.LastCommittedEntryIndex);
            _possible.RemoveRange(1, _possible.Count - 1);
        }

        /// <summary>Starts a change of the log. The task completes when the change is acknowledged.</summary>
        public Task Change(Random random, string[] candidates)
        {
            var now = _possible[^1];
            switch (random.Next(8))
            {
                case 0:
                    var candidate = candidates[random.Next(candidates.Length)];
                    _possible.Add(now with { Term = now.Term + 1, Vote = candidate });
                    return State.IncrementTermAsync(MemberIds.Of(candidate)).AsTask();
                case 1:
                    _possible.Add(now with { Term = now.Term + 2, Vote = null });
                    return State.UpdateTermAsync(now.Term + 2, resetLastVote: true).AsTask();
                case 2 when now.Last > _committed && now.Term > now.LastTerm:
                    // Entries of another leader replace some entries.
                    return AppendAsync(random, random.NextInt64(_committed + 1, now.Last + 1), now.Term);
                case 3 when random.Next(10) == 0:
                    return InstallAsync(random, now);
                default:
                    return AppendAsync(random, now.Last + 1, Math.Max(now.LastTerm, now.Term));
            }
        }

        /// <summary>Waits until all changes are acknowledged. Commits some of them, and sometimes takes a snapshot.</summary>
        public async Task SettleAsync(Random random)
        {
            _possible.RemoveRange(0, _possible.Count - 1);
            if (random.Next(2) == 0)
            {
                _committed = random.NextInt64(_committed, _possible[0].Last + 1);
                _log!.CommitKnown(_committed);
                await _log.WaitForApplyAsync(_committed);
            }

            if (random.Next(12) == 0 && _applied > LastSnapshot.Index)
            {
                LastSnapshot = (_applied, _possible[0].TermOf(_applied));
                _log!.ForgetBeforeSnapshot();
                _possible[0] = Forget(_possible[0]);
            }
        }

        void IStateMachine.Apply(long index, long term, ReadOnlyMemory<byte> payload) => _applied = index;

        void IStateMachine.Install(long index) => _applied = index;

        void IStateMachine.Fail(Exception exception)
        {
        }

        /// <summary>The possible contents since the last snapshot.</summary>
        private Contents Forget(Contents contents)
        {
            if (LastSnapshot.Index <= contents.Base.Index)
                return contents;
            var isContinued = LastSnapshot.Index <= contents.Last && contents.TermOf(LastSnapshot.Index) == LastSnapshot.Term;
            for (var index = contents.Base.Index + 1; isContinued && index <= LastSnapshot.Index; index++)
                _replaced.Add((index, contents.TermOf(index)));
            return contents with { Base = LastSnapshot, Entries = isContinued ? [.. contents.Entries.Skip((int)(LastSnapshot.Index - contents.Base.Index))] : [] };
        }

        private Task<bool> AppendAsync(Random random, long first, long term)
        {
            var now = _possible[^1];
            if (first <= now.Last)
                _possible.Add(now = now.CutFrom(first));
            var entries = new List<ReceivedEntry>();
            for (var i = random.Next(5); i >= 0; i--)
            {
                var length = random.Next(20) == 0 ? random.Next(20_000) : random.Next(600);
                _possible.Add(now = now.Put(term, length));
                entries.Add(new ReceivedEntry(term, Enumerable.Repeat((byte)id, length).ToArray()));
            }

            return _log!.AppendAsync(now.Term, new(first - 1, _log.GetTerm(first - 1)), entries, committed: 0, CancellationToken.None).AsTask();
        }

        /// <summary>A snapshot must be complete on disk before the log uses it.</summary>
        private async Task InstallAsync(Random random, Contents now)
        {
            var index = random.NextInt64(_committed + 1, now.Last + 5);
            var term = index <= now.Last && random.Next(2) == 0 ? now.TermOf(index) : Math.Max(now.Term, now.LastTerm);
            (LastSnapshot, _committed) = ((index, term), index);
            _possible.Add(Forget(now));
            await State.AppendAsync(new InstalledSnapshot(term), index);
        }
    }
}
