using System.Net;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>What happens to the silo with the activation.</summary>
public enum LeaseFault
{
    Cut,
    Pause,
    CutOfLeader,
    PauseOfLeader,
    AnswersAreLost,
    DeclaredDeadWhileRunning,
    GroupStalls,
    GroupHasNoLeader,
}

/// <summary>A rule or an assumption that the model breaks on purpose.</summary>
public enum LeaseBreak
{
    None,
    LeaderClockIsTwiceAsFast,
    HolderCountsFromTheAnswer,
    NewLeaderKeepsTheTimes,
    ActivationResumesAfterLoss,
    DeadSiloIsReplacedAtOnce,
}

/// <summary>
/// Four silos with the real <see cref="LeaseHolder"/>, a leader with the real <see cref="LeaseKeeper"/>, and one grain, in virtual
/// time. Each clock has its own origin and rate. In each step, every activation that may work answers a call.
/// </summary>
internal sealed class LeaseModel
{
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan Length = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(10);

    private readonly Random _random;
    private readonly LeaseBreak _break;
    private readonly Dictionary<SiloAddress, LeaseRecord> _records = [];
    private readonly List<Silo> _silos;
    private readonly List<Message> _messages = [];
    private LeaseKeeper _keeper = new();
    private Clock _leaderClock;
    private Activation? _entry;
    private TimeSpan _now;
    private TimeSpan _groupIsBackAt;
    private long _index;
    private long _highestToken;

    public LeaseModel(int seed, LeaseBreak broken = LeaseBreak.None)
    {
        (_random, _break) = (new(seed), broken);
        _silos = [.. Enumerable.Range(0, 4).Select(_ => NewSilo())];
        _leaderClock = NewLeaderClock();
    }

    /// <summary>The time from a request until its answer is between this and twice as much.</summary>
    public TimeSpan Latency { get; set; } = TimeSpan.FromMilliseconds(40);

    /// <summary>The number of answers of an activation after a later one has answered.</summary>
    public int Violations { get; private set; }

    /// <summary>The number of steps in which no activation has answered.</summary>
    public int UnservedSteps { get; private set; }

    /// <summary>The fencing token of the activation that has answered last.</summary>
    public long Token => _highestToken;

    /// <summary>Runs without a fault.</summary>
    public void Run(TimeSpan time)
    {
        for (var end = _now + time; _now < end;)
            RunStep();
    }

    /// <summary>Runs with a fault, and ends it.</summary>
    /// <returns>The time until another activation has answered; null if none has.</returns>
    public TimeSpan? Run(LeaseFault fault, TimeSpan time)
    {
        var victim = _silos.Find(silo => silo.Activation is { } activation && activation == _entry) ?? _silos[0];
        var (began, token) = (_now, _highestToken);
        victim.IsPaused = fault is LeaseFault.Pause or LeaseFault.PauseOfLeader;
        victim.CannotSend = fault is LeaseFault.Cut or LeaseFault.CutOfLeader;
        victim.CannotReceive = victim.CannotSend || fault == LeaseFault.AnswersAreLost;
        victim.IsDead = fault == LeaseFault.DeclaredDeadWhileRunning;
        if (fault is LeaseFault.CutOfLeader or LeaseFault.PauseOfLeader or LeaseFault.GroupHasNoLeader)
            Elect(fault == LeaseFault.GroupHasNoLeader ? time : Draw(TimeSpan.FromSeconds(0.3), TimeSpan.FromSeconds(1.5)));
        if (fault == LeaseFault.GroupStalls)
            _groupIsBackAt = _now + time;

        TimeSpan? served = null;
        while (_now < began + time || (victim.IsDead && _entry?.Silo == victim.Address))
        {
            RunStep();
            served ??= _highestToken > token ? _now - began : null;
        }

        (victim.IsPaused, victim.CannotSend, victim.CannotReceive) = (false, false, false);
        if (victim.IsDead)
            _silos[_silos.IndexOf(victim)] = NewSilo();
        return served;
    }

    private TimeSpan Draw(TimeSpan min, TimeSpan max) => min + ((max - min) * _random.NextDouble());

    /// <summary>Half of the clocks are at a limit of the assumption.</summary>
    private Clock NewClock() => new(
        Draw(TimeSpan.Zero, TimeSpan.FromHours(1)), 1 + (LeaseHolder.MaxClockDrift * Math.Clamp((2 * _random.NextDouble()) - 0.5, 0, 1)));

    private Clock NewLeaderClock() => _break == LeaseBreak.LeaderClockIsTwiceAsFast ? NewClock() with { Rate = 2 } : NewClock();

    private Silo NewSilo()
    {
        var address = SiloAddress.New(IPAddress.Loopback, 11111, (int)++_index);
        return new(address, new(address, Length), NewClock());
    }

    private void Elect(TimeSpan time)
    {
        _groupIsBackAt = _now + time;
        if (_break == LeaseBreak.NewLeaderKeepsTheTimes)
            _leaderClock = _leaderClock with { Origin = _leaderClock.Origin + TimeSpan.FromSeconds(2) };
        else
            (_keeper, _leaderClock) = (new(), NewLeaderClock());
    }

    private void RunStep()
    {
        _now += Step;

        // A request can arrive long after its sender has given it up.
        foreach (var message in _messages)
        {
            if (_now >= message.ArrivesAt && _now >= _groupIsBackAt && !message.Sender.CannotSend)
                message.Answer = _keeper.Run(_records, message.Request, ++_index, _leaderClock.Read(_now));
        }

        _messages.RemoveAll(message => message.Answer is not null);
        var isServed = false;
        foreach (var silo in _silos)
        {
            if (silo.IsPaused)
                continue;

            // A silo that continues after a pause answers a call before it does anything else.
            isServed |= Answer(silo);
            Renew(silo);
            if (_now >= _groupIsBackAt && !silo.CannotReceive && _random.Next(4) == 0)
                UseDirectory(silo);
        }

        UnservedSteps += isServed ? 0 : 1;
    }

    private bool Answer(Silo silo)
    {
        if (silo.Activation is not { } activation || silo.Clock.Read(_now) >= silo.Holder.ValidUntil)
            return false;
        if (activation.Lease != silo.Holder.Number && _break != LeaseBreak.ActivationResumesAfterLoss)
            return false;
        Violations += activation.Token < _highestToken ? 1 : 0;
        _highestToken = Math.Max(_highestToken, activation.Token);
        return true;
    }

    private void Renew(Silo silo)
    {
        var now = silo.Clock.Read(_now);
        if (silo.Asked is { Answer: { } answer } asked && _now >= asked.AnswerAt && !silo.CannotReceive)
        {
            var askedAt = _break == LeaseBreak.HolderCountsFromTheAnswer ? now : asked.AskedAt;
            (silo.Asked, silo.AsksAt) = (null, now + silo.Holder.OnAnswer(asked.Request, answer, askedAt, now));
        }
        else if (silo.Asked is not null && now - silo.Asked.AskedAt > RequestTimeout)
        {
            silo.Asked = null;
        }
        else if (silo.Asked is null && now >= silo.AsksAt)
        {
            var dead = _silos.Where(other => other.IsDead && other != silo).Select(other => other.Address);
            var answerAt = _now + Draw(Latency, 2 * Latency);
            _messages.Add(silo.Asked = new(silo, silo.Holder.Ask(now, dead), now, Draw(_now, answerAt), answerAt));
        }
    }

    private void UseDirectory(Silo silo)
    {
        if (_entry is { } entry && entry.Silo != silo.Address && _silos.Exists(other => other.IsDead && other.Address == entry.Silo)
            && (_break == LeaseBreak.DeadSiloIsReplacedAtOnce
                || silo.Holder.Records.GetValueOrDefault(entry.Silo) is { IsBarred: true, HasEnded: true }))
        {
            _entry = null;
        }

        if (silo.Clock.Read(_now) >= silo.Holder.ValidUntil)
            return;
        if (_entry is not null && _entry == silo.Activation)
            silo.Activation = _entry = _entry with { Lease = silo.Holder.Number };
        else if (!silo.IsDead && (_entry is null || silo.Holder.HasEnded(_entry.Silo, _entry.Lease)))
            silo.Activation = _entry = new(silo.Address, silo.Holder.Number, ++_index);
    }

    private sealed record Clock(TimeSpan Origin, double Rate)
    {
        public TimeSpan Read(TimeSpan now) => Origin + (now * Rate);
    }

    private sealed record Activation(SiloAddress Silo, long Lease, long Token);

    private sealed record Message(Silo Sender, LeaseRequest Request, TimeSpan AskedAt, TimeSpan ArrivesAt, TimeSpan AnswerAt)
    {
        public LeaseAnswer? Answer { get; set; }
    }

    private sealed class Silo(SiloAddress address, LeaseHolder holder, Clock clock)
    {
        public SiloAddress Address => address;
        public LeaseHolder Holder => holder;
        public Clock Clock => clock;
        public Activation? Activation { get; set; }
        public Message? Asked { get; set; }
        public TimeSpan AsksAt { get; set; }
        public bool IsPaused { get; set; }
        public bool CannotSend { get; set; }
        public bool CannotReceive { get; set; }
        public bool IsDead { get; set; }
    }
}
