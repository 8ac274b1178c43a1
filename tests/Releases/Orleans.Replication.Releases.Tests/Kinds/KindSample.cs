using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>Uses one entry of a kind, as an application does. The contract finds all subclasses.</summary>
/// <param name="provider">The provider in the lines of an export.</param>
internal abstract class KindSample(string provider)
{
    public static IReadOnlyList<KindSample> All { get; } =
    [
        .. typeof(KindSample).Assembly.GetTypes().Where(type => type.IsSubclassOf(typeof(KindSample)))
            .Select(type => (KindSample)Activator.CreateInstance(type)!).OrderBy(sample => sample.Kind, StringComparer.Ordinal),
    ];

    public string Provider => provider;

    public string Kind => provider.Split('/')[0];

    public static KindSample Of(string kind) => All.Single(sample => sample.Kind == kind);

    /// <summary>Adds a provider that <see cref="DataSilo"/> lacks.</summary>
    public virtual void AddProvider(IServiceCollection services)
    {
    }

    /// <summary>Appends a digit from 1 to 9.</summary>
    public abstract Task AddAsync(DataSilo silo, string key, string digit);

    /// <summary>Returns the digits.</summary>
    public abstract Task<string> ReadAsync(DataSilo silo, string key);

    protected static GrainId Owner(string key) => GrainId.Create("sample", key);
}

internal sealed class StorageSample() : KindSample("storage/plain")
{
    public override Task AddAsync(DataSilo silo, string key, string digit) => silo.Grains.GetGrain<IDigitsGrain>(key).Add(digit);

    public override Task<string> ReadAsync(DataSilo silo, string key) => silo.Grains.GetGrain<IDigitsGrain>(key).Read();
}

internal sealed class StateSample() : KindSample("states/default")
{
    public override async Task AddAsync(DataSilo silo, string key, string digit) =>
        await In(silo, key).WriteAsync(new Note { Text = await ReadAsync(silo, key) + digit });

    public override async Task<string> ReadAsync(DataSilo silo, string key) => (await In(silo, key).ReadAsync()).Text;

    private static IReplicatedState<Note> In(DataSilo silo, string key) =>
        silo.Get<IReplicationGroup>().GetState(new StateReference<Note>(Owner(key), "state"));
}

internal sealed class DictionarySample() : KindSample("dictionaries/default")
{
    public static IReplicatedDictionary<int, string> In(DataSilo silo, string key) =>
        silo.Get<IReplicationGroup>().GetDictionary(new DictionaryReference<int, string>(Owner(key), "items"));

    public override async Task AddAsync(DataSilo silo, string key, string digit) =>
        await In(silo, key).SetAsync((int)await In(silo, key).CountAsync(), digit, timeToLive: TimeSpan.FromDays(100_000));

    public override async Task<string> ReadAsync(DataSilo silo, string key) =>
        string.Concat(await In(silo, key).EnumerateAsync().Select(item => item.Value).ToListAsync());
}

internal sealed class LogSample() : KindSample("logs/default")
{
    public override async Task AddAsync(DataSilo silo, string key, string digit) => await In(silo, key).AppendAsync(digit);

    public override async Task<string> ReadAsync(DataSilo silo, string key) =>
        string.Concat((await In(silo, key).ReadAsync(0, 1000)).Select(item => item.Value));

    private static IReplicatedLog<string> In(DataSilo silo, string key) =>
        silo.Get<IReplicationGroup>().GetLog(new LogReference<string>(Owner(key), "log"));
}

internal sealed class JournalSample() : KindSample("journals/events")
{
    public override Task AddAsync(DataSilo silo, string key, string digit) => silo.Grains.GetGrain<IEventsGrain>(key).Add(digit);

    public override async Task<string> ReadAsync(DataSilo silo, string key) =>
        string.Concat((await silo.Grains.GetGrain<IEventsGrain>(key).Read()).Value.Split(' ')[0].Split('+'));
}

internal sealed class DurableJournalSample() : KindSample("durable-journals/Default")
{
    public override Task AddAsync(DataSilo silo, string key, string digit) =>
        silo.Grains.GetGrain<IDurableNoteGrain>(key).Add(digit);

    public override async Task<string> ReadAsync(DataSilo silo, string key) =>
        string.Concat((await silo.Grains.GetGrain<IDurableNoteGrain>(key).Read()).Value.Split(','));
}

internal sealed class TransactionSample() : KindSample("transactions/Default")
{
    public override Task AddAsync(DataSilo silo, string key, string digit) =>
        silo.Grains.GetGrain<IAccountGrain>(key).Add(digit, null);

    public override Task<string> ReadAsync(DataSilo silo, string key) => silo.Grains.GetGrain<IAccountGrain>(key).Read();
}

/// <summary>The digits are the days of the period.</summary>
internal sealed class ReminderSample() : KindSample("reminders")
{
    public override async Task AddAsync(DataSilo silo, string key, string digit) => await silo.Get<IReminderTable>().UpsertRow(new()
    {
        GrainId = Owner(key),
        ReminderName = "wake",
        StartAt = Records.Future,
        Period = TimeSpan.FromDays(int.Parse(await ReadAsync(silo, key) + digit, CultureInfo.InvariantCulture)),
    });

    public override async Task<string> ReadAsync(DataSilo silo, string key) =>
        $"{(await silo.Get<IReminderTable>().ReadRow(Owner(key), "wake"))?.Period.Days}";
}

public interface IDigitsGrain : IGrainWithStringKey
{
    Task Add(string digit);

    /// <summary>Returns the copy that the activation keeps.</summary>
    Task<string> Read();
}

[GrainType("digits")]
public sealed class DigitsGrain([PersistentState("text", "plain")] IPersistentState<Note> stored) : Grain, IDigitsGrain
{
    public Task Add(string digit)
    {
        stored.State.Text += digit;
        return stored.WriteStateAsync();
    }

    public Task<string> Read() => Task.FromResult(stored.State.Text);
}
