namespace Orleans.Replication.Raft.Tests.Proposals;

public sealed class PendingCommandTests
{
    /// <summary>When a command is cancelled before it was sent, the caller is told that nothing was written. So it must not be sent after that.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_command_that_was_reported_as_unwritten_is_never_sent()
    {
        const int Rounds = 200_000;
        var commands = Enumerable.Range(1, Rounds).Select(i => Queued((ulong)i)).ToArray();
        using var together = new Barrier(2);
        var sent = new bool[Rounds];
        var promised = new bool[Rounds];
        var sender = Task.Factory.StartNew(() => RunAll(i => sent[i] = commands[i].TryBeginSend(now: 1, epoch: 1)), TaskCreationOptions.LongRunning);
        var sweeper = Task.Factory.StartNew(() => RunAll(i => promised[i] = commands[i].TryFinish() && commands[i].InDoubt == 0), TaskCreationOptions.LongRunning);
        await Task.WhenAll(sender, sweeper);
        Assert.DoesNotContain(Enumerable.Range(0, Rounds), i => sent[i] && promised[i]);

        void RunAll(Action<int> step)
        {
            for (var i = 0; i < Rounds; i++)
            {
                // Synchronize the two threads from time to time.
                if (i % 64 == 0)
                    together.SignalAndWait();
                step(i);
            }
        }
    }

    [Fact]
    public void A_refused_attempt_has_written_nothing_but_an_attempt_without_an_answer_may_have()
    {
        var command = Queued(1);
        Assert.True(command.TryBeginSend(1, 1));
        Assert.Equal(1, command.InDoubt);
        command.Refused();
        Assert.Equal(0, command.InDoubt);
        Assert.True(command.IsParked);

        Assert.True(command.TryRequeue());
        Assert.True(command.TryBeginSend(2, 1));
        Assert.True(command.TryRequeue());
        Assert.True(command.TryBeginSend(3, 2));
        command.Refused();
        Assert.Equal(1, command.InDoubt);
    }

    [Fact]
    public void A_finished_command_cannot_be_sent_queued_or_finished_again()
    {
        var command = Queued(1);
        Assert.True(command.TryFinish());
        Assert.False(command.TryFinish());
        Assert.False(command.TryBeginSend(1, 1));
        Assert.False(command.TryRequeue());
        Assert.Equal(0, command.InDoubt);
    }

    [Fact]
    public void A_command_counts_until_its_caller_and_its_queue_have_released_it()
    {
        var space = new QueueSpace(maxCommands: 1, maxBytes: 1);
        Assert.True(space.TryTake(bytes: 0));
        var command = new PendingCommand(default, deadline: 0, space) { Sequence = 1 };
        command.Hold();
        command.LetGo();
        Assert.Equal(1, space.Commands);
        command.LetGo();
        Assert.Equal(0, space.Commands);
    }

    [Fact]
    public void A_command_that_finishes_just_before_it_is_queued_frees_its_space_once()
    {
        var space = new QueueSpace(maxCommands: 1, maxBytes: 1);
        Assert.True(space.TryTake(bytes: 0));
        var command = new PendingCommand(default, deadline: 0, space) { Sequence = 1 };
        command.LetGo();
        command.Hold();
        command.LetGo();
        Assert.Equal(0, space.Commands);
    }

    private static PendingCommand Queued(ulong sequence)
    {
        var command = new PendingCommand(new Command("kv", default, default), deadline: 0, space: null) { Sequence = sequence };
        Assert.True(command.TryPrepare(session: 1, floor: 1));
        return command;
    }
}
