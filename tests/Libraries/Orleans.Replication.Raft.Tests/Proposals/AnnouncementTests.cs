using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>Tests whether followers learn of a commit from a separate message, or from the next entry.</summary>
public sealed class AnnouncementTests : IAsyncDisposable
{
    private static readonly RaftGroupOptions Options = new() { Voters = [], Tables = [] };

    private readonly FakeTimeProvider _time = new();
    private readonly Engine _engine = (Engine)(object)DispatchProxy.Create<IConsensusEngine, Engine>();
    private readonly CommonRounds _common = new(TimeProvider.System);
    private readonly ProposalQueue _queue;

    private readonly TemporaryState _state = new();

    public AnnouncementTests()
    {
        _queue = new ProposalQueue(
            Options, (IConsensusEngine)(object)_engine, () => new CommandEvaluator(Options, new SettingsTable(), new(Options), _state.State),
            (_, _) => _time.GetUtcNow(), _common, _time, NullLogger.Instance);
        _queue.Start(new Loops("the test", NullLogger.Instance, TimeProvider.System));
    }

    public async ValueTask DisposeAsync()
    {
        await _queue.DisposeAsync();
        _common.Dispose();
        _state.Dispose();
    }

    [Fact]
    public async Task A_member_gets_the_committed_entry_as_the_answer_to_its_commands()
    {
        var request = new Propose { Commands = { UnsafeByteOperations.UnsafeWrap(CommandFormat.EncodeOpenSession(1)) } };
        var answer = await ForwardedProposals.EnqueueAsync("sender", request, _queue, CancellationToken.None);
        Assert.Equal((Answer.Ok, 1), (answer.Answer, answer.Index));
        Assert.Equal(0, _engine.Rounds);
    }

    [Fact]
    public async Task A_commit_is_sent_separately_if_no_entry_follows()
    {
        await AppendAsync();
        await Task.Delay(50);
        Assert.Equal(0, _engine.Rounds);
        await Eventually.TrueAsync("a round", () =>
        {
            _time.Advance(TimeSpan.FromMilliseconds(1));
            return _engine.Rounds == 1;
        });
    }

    [Fact]
    public async Task The_next_entry_also_sends_the_last_commit()
    {
        for (var i = 0; i < 10; i++)
            await AppendAsync();
        Assert.Equal(0, _engine.Rounds);
    }

    [Fact]
    public async Task A_request_for_the_commit_index_sends_the_commit_at_once()
    {
        await AppendAsync();
        await Eventually.TrueAsync("a round", () =>
        {
            _queue.AnnounceCommits();
            return _engine.Rounds == 1;
        });

        // A second request sends nothing more.
        _queue.AnnounceCommits();
        _time.Advance(TimeSpan.FromSeconds(1));
        await Task.Delay(50);
        Assert.Equal(1, _engine.Rounds);
    }

    private async Task AppendAsync()
    {
        var appended = _engine.Appended;
        Assert.True(_queue.TryEnqueue(new Proposal()));
        await Eventually.TrueAsync("the command to be appended", () => _engine.Appended == appended + 1);
    }

    private sealed class Proposal : IProposal
    {
        public ReadOnlyMemory<byte> Encoded { get; } = CommandFormat.EncodeOpenSession(1);

        public bool TryTake(long resultAt) => true;

        public void Accept()
        {
        }

        public void Refuse() => Assert.Fail("It was refused.");

        public void End(long committed)
        {
        }
    }

    /// <summary>A leader that applies entries as soon as they are appended.</summary>
    [SuppressMessage("Performance", "CA1852", Justification = "The proxy derives from it.")]
    private class Engine : DispatchProxy
    {
        private readonly LeaderTerm _leadership = new(term: 1, firstIndex: 0);
        private int _rounds;
        private int _appended;

        public int Rounds => Volatile.Read(ref _rounds);

        public int Appended => Volatile.Read(ref _appended);

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            switch (targetMethod!.Name)
            {
                case nameof(IConsensusEngine.Append):
                    return new LogEntryId(Interlocked.Increment(ref _appended), 1);
                case "get_" + nameof(IConsensusEngine.Overlap):
                    return default(Overlap);
                case "get_" + nameof(IConsensusEngine.FlushTime):
                    return TimeSpan.Zero;
                case nameof(IConsensusEngine.WaitForApplyAsync):
                    return default(ValueTask);
                case nameof(IConsensusEngine.SendCommitIndex):
                    Interlocked.Increment(ref _rounds);
                    return null;
                case "get_" + nameof(IConsensusEngine.CommitIndex):
                    return (long)Appended;
                case "get_" + nameof(IConsensusEngine.LastIndex):
                    return 0L;
                case "get_" + nameof(IConsensusEngine.Leadership):
                    return _leadership;
                default:
                    throw new NotSupportedException(targetMethod.Name);
            }
        }
    }
}
