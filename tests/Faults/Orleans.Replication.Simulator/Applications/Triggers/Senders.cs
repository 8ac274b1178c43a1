using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

[Flags]
internal enum SenderRules
{
    None = 0,
    Triggers = 1,
    Unique = 2,
}

/// <summary>What a grain does when it is called for a message that its <see cref="Mailbox"/> refuses.</summary>
internal enum Misbehaviour
{
    Throws,
    Hangs,
    ChangesNothing,
    StaysDue,

    /// <summary>Sets the time of the message to the present.</summary>
    StaysDueWithNewTime,

    /// <summary>Like <see cref="StaysDueWithNewTime"/>, and then throws.</summary>
    ThrowsWithNewTime,

    /// <summary>Sends the message after 8 s.</summary>
    IsSlow,

    /// <summary>Throws after 20 s.</summary>
    ThrowsLate,
}

/// <summary>The receiver of all messages. It is outside the cluster, and never forgets one.</summary>
internal sealed class Mailbox
{
    public HashSet<int> Received { get; } = [];

    public Dictionary<int, Misbehaviour> Refused { get; } = [];

    public int Calls { get; set; }

    /// <summary>The calls that misbehave at this moment.</summary>
    public int Running { get; set; }

    public int MostRunning { get; set; }
}

[GenerateSerializer, Alias("Letter")]
internal sealed record Letter(int Id, DateTimeOffset? NotBefore = null);

[GenerateSerializer, Alias("Residence")]
internal sealed record Residence(string? Street, string City)
{
    public string Label => $"{Street}, {City}";
}

[GenerateSerializer, Alias("Sender"), BatchedOperations]
internal sealed record Sender
{
    [Id(0)]
    public Letter[] Outbox { get; set; } = [];

    [Id(1)]
    public string? Address { get; set; }

    /// <summary>The number of the last claim. A delayed call must not undo a later one.</summary>
    [Id(2)]
    public int Turn { get; set; }

    [Id(3)]
    public int Attempts { get; set; }

    [Id(4)]
    public Residence? Home { get; set; }

    [Id(5)]
    public Residence? Billing { get; set; }

    [Id(6)]
    public Dictionary<string, int> Prices { get; set; } = [];

    [Operation]
    public void MoveTo(string address) => Address = address;
}

internal interface ISender : IGrainWithStringKey
{
    Task Post(Letter letter);

    /// <summary>Sends the letters that have no time, or the earliest of the others.</summary>
    [ResponseTimeout("01:00:00")]
    Task Send(bool isTimed);

    /// <summary>Like <see cref="Send"/> for the letters without a time, but the caller gives up after two seconds.</summary>
    [ResponseTimeout("00:00:02")]
    Task SendImpatiently();

    /// <summary>Commits a letter, and clears the state a second later. The call of the trigger waits behind this one.</summary>
    Task PostAndClear(Letter letter);

    Task<bool> IsStored();

    Task Claim(string? address, int turn);

    /// <summary>Changes the address several times in one batch. Returns the name of each error.</summary>
    Task<string[]> MoveThrough(string[] addresses);

    Task<Sender> Read();

    Task Replace(Sender state);

    /// <summary>Raises <see cref="Sender.Attempts"/>, as a payment would change a balance.</summary>
    Task Count();
}

internal abstract class SenderBase(Mailbox mailbox) : Grain, ISender
{
    public Task Post(Letter letter) => ChangeAsync(state => state with { Outbox = [.. state.Outbox, letter] });

    public async Task Send(bool isTimed)
    {
        mailbox.Calls++;
        var fitting = (await Read()).Outbox.Where(letter => letter.NotBefore is not null == isTimed).OrderBy(letter => letter.NotBefore);
        var letters = fitting.Take(isTimed ? 1 : 3).ToList();
        if (letters.Find(letter => mailbox.Refused.ContainsKey(letter.Id)) is { } refused)
        {
            mailbox.MostRunning = Math.Max(mailbox.MostRunning, ++mailbox.Running);
            var misbehaving = await Task.WhenAny(MisbehaveAsync(refused));
            mailbox.Running--;
            await misbehaving;
            return;
        }

        mailbox.Received.UnionWith(letters.Select(letter => letter.Id));
        await ChangeAsync(state => state with { Outbox = [.. state.Outbox.Except(letters)] });
    }

    public Task SendImpatiently() => Send(isTimed: false);

    public async Task PostAndClear(Letter letter)
    {
        await Post(letter);
        await Task.Delay(Seconds(1));
        await ClearAsync();
    }

    public abstract Task<bool> IsStored();

    public Task Claim(string? address, int turn) =>
        ChangeAsync(state => state.Turn > turn ? state : state with { Address = address, Turn = turn });

    public virtual Task<string[]> MoveThrough(string[] addresses) => throw new NotSupportedException();

    public abstract Task<Sender> Read();

    public Task Replace(Sender state) => ChangeAsync(_ => state);

    public Task Count() => ChangeAsync(state => state with { Attempts = state.Attempts + 1 });

    protected abstract Task ChangeAsync(Func<Sender, Sender> change);

    protected abstract Task ClearAsync();

    private async Task MisbehaveAsync(Letter letter)
    {
        var kind = mailbox.Refused[letter.Id];
        switch (kind)
        {
            case Misbehaviour.Throws:
                throw new InvalidOperationException("A secret.");
            case Misbehaviour.Hangs:
                while (mailbox.Refused.ContainsKey(letter.Id))
                    await Task.Delay(Seconds(1));
                break;
            case Misbehaviour.StaysDue:
                await ChangeAsync(state => state with { Attempts = state.Attempts + 1 });
                break;
            case Misbehaviour.StaysDueWithNewTime or Misbehaviour.ThrowsWithNewTime:
                await ChangeAsync(state => state with { Outbox = [letter with { NotBefore = DateTimeOffset.UtcNow }] });
                if (kind == Misbehaviour.ThrowsWithNewTime)
                    throw new InvalidOperationException("A secret.");
                break;
            case Misbehaviour.IsSlow:
                await Task.Delay(Seconds(8));
                mailbox.Received.Add(letter.Id);
                await ChangeAsync(state => state with { Outbox = [.. state.Outbox.Except([letter])] });
                break;
            case Misbehaviour.ThrowsLate:
                await Task.Delay(Seconds(20));
                throw new IOException("A secret.");
        }
    }
}

[GrainType(Senders.Stored)]
internal sealed class StoredSender([PersistentState(Senders.State)] IPersistentState<Sender> stored, Mailbox mailbox) : SenderBase(mailbox)
{
    public override async Task<Sender> Read()
    {
        await stored.ReadStateAsync();
        return stored.State;
    }

    public override async Task<bool> IsStored()
    {
        await stored.ReadStateAsync();
        return stored.RecordExists;
    }

    protected override Task ClearAsync() => stored.ClearStateAsync();

    protected override async Task ChangeAsync(Func<Sender, Sender> change)
    {
        stored.State = change(await Read());
        await stored.WriteStateAsync();
    }
}

[GrainType(Senders.Replicated)]
internal sealed class ReplicatedSender([ReplicatedState(Senders.State)] IReplicatedState<Sender> replicated, Mailbox mailbox)
    : SenderBase(mailbox)
{
    public override async Task<Sender> Read() => await replicated.ReadAsync();

    public override Task<string[]> MoveThrough(string[] addresses) => Task.WhenAll(addresses.Select(async address =>
    {
        var moving = await Task.WhenAny(replicated.ApplyAsync(state => state.MoveTo(address)).AsTask());
        return moving.Exception?.InnerException?.GetType().Name ?? "ok";
    }));

    public override async Task<bool> IsStored() => (await replicated.ReadVersionedAsync()).Version != 0;

    protected override Task ClearAsync() => replicated.ClearAsync().AsTask();

    protected override async Task ChangeAsync(Func<Sender, Sender> change)
    {
        var read = await replicated.ReadVersionedAsync();
        await replicated.WriteAsync(change(read.Value), read.Version);
    }
}

/// <summary>Two grain types with an outbox, deadlines and a unique address: one in grain storage, and a replicated one.</summary>
internal static class Senders
{
    public const string Stored = "sender";
    public const string Replicated = "courier";
    public const string State = "letters";

    public static readonly string[] Types = [Stored, Replicated];

    public static ISender In(IServiceProvider services, GrainId grain) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<ISender>(grain);

    public static void AddTo(ISiloBuilder silo, Settings settings)
    {
        if (settings.Mailbox is not { } mailbox)
        {
            silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.ExceptWith([typeof(StoredSender), typeof(ReplicatedSender)]));
            return;
        }

        silo.Services.AddSingleton(mailbox);
        foreach (var type in settings.SenderRules.HasFlag(SenderRules.Triggers) ? Types : [])
        {
            silo.AddStateTrigger(new StateTrigger<Sender, ISender>(
                $"{type}-outbox", type, State,
                when: state => state.Outbox.Any(letter => letter.NotBefore is null),
                call: grain => grain.Send(isTimed: false)));
            silo.AddStateTrigger(new StateTrigger<Sender, ISender>(
                $"{type}-deadline", type, State,
                due: state => state.Outbox.Min(letter => letter.NotBefore),
                call: grain => grain.Send(isTimed: true)));
        }

        foreach (var type in settings.SenderRules.HasFlag(SenderRules.Unique) ? Types : [])
            silo.AddStateIndex(new StateIndex<Sender, string>($"{type}-address", type, State, state => state.Address) { Unique = true });
    }
}
