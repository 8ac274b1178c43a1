using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Leases;

/// <summary>Tests the lease while the election timeouts change on some members earlier than on others, and while voters restart.</summary>
public sealed class ChangingPromiseTests
{
    private static readonly Gen<(int Kind, int Ms)[]> Histories = Gen.Select(Gen.Int[0, 5], Gen.Int[50, 2000]).Array[1, 40];

    [Fact]
    public void A_voter_keeps_its_promise_while_the_leader_relies_on_it_with_any_old_and_new_settings() =>
        Histories.Sample(
            history =>
            {
                using var both = new Pair();
                foreach (var (kind, ms) in history)
                {
                    switch (kind)
                    {
                        case 0:
                            both.Leader.ElectionMs = ms;
                            break;
                        case 1:
                            both.Voter.ElectionMs = ms;
                            break;
                        case 2:
                            both.RestartVoter();
                            break;
                        case 3:
                            both.Send(ms / 10);
                            break;
                        default:
                            both.Clock.Step(TimeSpan.FromMilliseconds(ms / 5));
                            break;
                    }

                    Assert.True(!both.LeaderIsSure || both.VoterIsBound);
                }
            },
            iter: 300);

    [Fact]
    public void A_voter_that_restarts_after_a_shorter_setting_keeps_its_longer_promise()
    {
        using var both = new Pair();
        both.Voter.ElectionMs = 2000;
        both.Send(afterMs: 0);
        both.Voter.ElectionMs = 300;
        both.Send(afterMs: 0);
        both.RestartVoter();
        both.Clock.Step(TimeSpan.FromMilliseconds(1999));
        Assert.True(both.VoterIsBound);
        both.Clock.Step(TimeSpan.FromMilliseconds(1));
        Assert.False(both.VoterIsBound);

        // The longer promise has ended. From now on, a restart waits only for the shorter one.
        both.Send(afterMs: 0);
        both.RestartVoter();
        both.Clock.Step(TimeSpan.FromMilliseconds(300));
        Assert.False(both.VoterIsBound);
    }

    [Theory]
    [InlineData("\0\0\0")]
    [InlineData("2000000 3000000")]
    [InlineData("")]
    public void A_voter_with_a_damaged_promise_file_waits_for_the_longest_possible_promise(string record)
    {
        using var both = new Pair();
        both.Send(afterMs: 0);
        File.WriteAllText(both.Path, record);
        both.RestartVoter();
        both.Clock.Step(TimeSpan.FromSeconds(59));
        Assert.True(both.VoterIsBound);
        both.Clock.Step(TimeSpan.FromSeconds(1));
        Assert.False(both.VoterIsBound);
    }

    /// <summary>The settings of one member.</summary>
    private sealed class Member
    {
        private readonly SettingsTable _settings = new();
        private int _electionMs;

        public Member()
        {
            Options = new RaftGroupOptions { Voters = [], Tables = [] }.Follow(_settings);
            ElectionMs = 300;
        }

        public RaftGroupOptions Options { get; }

        public int ElectionMs
        {
            get => _electionMs;
            set
            {
                _electionMs = value;
                _settings.Load(new OneRecord(
                    (RaftGroupSettings.Of(Options) with { MinElectionTimeout = TimeSpan.FromMilliseconds(value), MaxElectionTimeout = TimeSpan.FromMilliseconds(value * 2) }).Encode()));
            }
        }
    }

    private sealed class OneRecord(byte[] value) : IStateReader
    {
        public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
        {
            record = new StateRecord(value, 1);
            return true;
        }

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) => throw new NotSupportedException();

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => throw new NotSupportedException();
    }

    /// <summary>A leader and a voter with different settings.</summary>
    private sealed class Pair : IDisposable
    {
        private VotePromise _promise;
        private (long SentAt, TimeSpan Promise) _answer;

        public Pair()
        {
            Clock.Stop();
            _promise = new VotePromise(Voter.Options, Clock, Path);
        }

        public string Path { get; } = System.IO.Path.Combine(Directory.CreateTempSubdirectory("promise-").FullName, "promise");

        public SteppedClock Clock { get; } = new();

        public Member Leader { get; } = new();

        public Member Voter { get; } = new();

        public bool LeaderIsSure => LeaseRule.Covers(new(Clock.GetElapsedTime(_answer.SentAt), _answer.Promise), Leader.Options);

        public bool VoterIsBound => _promise.Binds;

        public void Send(int afterMs)
        {
            var sentAt = Clock.GetTimestamp();
            Clock.Step(TimeSpan.FromMilliseconds(afterMs));
            _answer = (sentAt, _promise.Renew(term: 1));
        }

        public void RestartVoter() => _promise = new VotePromise(Voter.Options, Clock, Path);

        public void Dispose() => Directory.Delete(System.IO.Path.GetDirectoryName(Path)!, recursive: true);
    }
}
