using System.Reflection;

namespace Orleans.Replication.Simulator.Applications;

internal interface IDevice : IGrainWithStringKey
{
    /// <summary>Stores the status <c>Active</c>, and returns the etag.</summary>
    Task<string?> Activate();

    /// <summary>Stores a state with default values.</summary>
    Task Reset();

    Task<string> ReadStatus();
}

/// <summary>One grain type in several builds, and two with another name. A silo has its <see cref="Settings.DeviceClass"/>.</summary>
internal static class DeviceBuilds
{
    public const string Type = "device";
    public const string State = "device";

    internal enum Status
    {
        New,
        Active,
    }

    internal enum InsertedStatus
    {
        New,
        Pending,
        Active,
    }

    public static IEnumerable<Type> OtherThan(Type? build) =>
        typeof(DeviceBuilds).GetNestedTypes(BindingFlags.NonPublic)
            .Where(other => other.IsDefined(typeof(GrainTypeAttribute)) && other != build);

    [GenerateSerializer]
    internal sealed record Plain<TStatus>(TStatus Status)
    {
        public Plain()
            : this(default(TStatus)!)
        {
        }
    }

    [GenerateSerializer]
    internal sealed record Extended<TStatus, TExtra>(TStatus Status, TExtra? Extra)
    {
        public Extended()
            : this(default!, default)
        {
        }
    }

    internal abstract class DeviceGrain<TState>(IPersistentState<TState> state, TState active) : Grain, IDevice
    {
        public async Task<string?> Activate()
        {
            state.State = active;
            await state.WriteStateAsync();
            return state.Etag;
        }

        public Task Reset()
        {
            state.State = Activator.CreateInstance<TState>();
            return state.WriteStateAsync();
        }

        public Task<string> ReadStatus() => Task.FromResult($"{typeof(TState).GetProperty("Status")!.GetValue(state.State)}");
    }

    internal abstract class LogGrain(IReplicatedLog<Status> log) : Grain, IDevice
    {
        public async Task<string?> Activate() => $"{await log.AppendAsync(Status.Active)}";

        public Task Reset() => log.AppendAsync(Status.New).AsTask();

        public async Task<string> ReadStatus() => (await log.GetExtentAsync()).Count > 0 ? $"{Status.Active}" : $"{Status.New}";
    }

    [GrainType(Type)]
    internal sealed class AsLog([ReplicatedState(State)] IReplicatedLog<Status> log) : LogGrain(log);

    /// <summary><see cref="AsLog"/> with another grain type.</summary>
    [GrainType("logger")]
    internal sealed class RenamedLog([ReplicatedState(State)] IReplicatedLog<Status> log) : LogGrain(log);

    internal abstract class TextsGrain(IReplicatedLog<string> log) : Grain, IDevice
    {
        public async Task<string?> Activate() => $"{await log.AppendAsync($"{Status.Active}")}";

        public Task Reset() => log.AppendAsync($"{Status.New}").AsTask();

        public async Task<string> ReadStatus() => (await log.GetExtentAsync()).Count > 0 ? $"{Status.Active}" : $"{Status.New}";
    }

    [GrainType(Type)]
    internal sealed class Texts([ReplicatedState(State)] IReplicatedLog<string> log) : TextsGrain(log);

    /// <summary><see cref="Texts"/> with another grain type.</summary>
    [GrainType("notes")]
    internal sealed class RenamedTexts([ReplicatedState(State)] IReplicatedLog<string> log) : TextsGrain(log);

    /// <summary>Another feature, which shares only the type of its items with <see cref="Texts"/>.</summary>
    [GrainType("printer")]
    internal sealed class OtherTexts([ReplicatedState("jobs")] IReplicatedLog<string> log) : TextsGrain(log);

    /// <summary><see cref="First"/> with another grain type and another name for its state.</summary>
    [GrainType("widget")]
    internal sealed class RenamedTwice([PersistentState("settings")] IPersistentState<Plain<Status>> state)
        : DeviceGrain<Plain<Status>>(state, new(Status.Active));

    [GrainType(Type)]
    internal sealed class AsReplicatedState([ReplicatedState(State)] IReplicatedState<Plain<Status>> state) : Grain, IDevice
    {
        public async Task<string?> Activate() => $"{await state.OverwriteAsync(new(Status.Active))}";

        public Task Reset() => state.OverwriteAsync(new()).AsTask();

        public async Task<string> ReadStatus() => $"{await state.ReadAsync(value => value.Status)}";
    }

    [GrainType(Type)]
    internal sealed class First([PersistentState(State)] IPersistentState<Plain<Status>> state)
        : DeviceGrain<Plain<Status>>(state, new(Status.Active));

    /// <summary><see cref="First"/> with another grain type.</summary>
    [GrainType("gadget")]
    internal sealed class Renamed([PersistentState(State)] IPersistentState<Plain<Status>> state)
        : DeviceGrain<Plain<Status>>(state, new(Status.Active));

    /// <summary>A safe edit of <see cref="First"/>.</summary>
    [GrainType(Type)]
    internal sealed class WithLevel([PersistentState(State)] IPersistentState<Extended<Status, int>> state)
        : DeviceGrain<Extended<Status, int>>(state, new(Status.Active, 7));

    /// <summary>Another safe edit of <see cref="First"/>. It cannot read the records of <see cref="WithLevel"/>.</summary>
    [GrainType(Type)]
    internal sealed class WithName([PersistentState(State)] IPersistentState<Extended<Status, string>> state)
        : DeviceGrain<Extended<Status, string>>(state, new(Status.Active, "name"));

    [GrainType(Type)]
    internal sealed class Breaking([PersistentState(State)] IPersistentState<Plain<InsertedStatus>> state)
        : DeviceGrain<Plain<InsertedStatus>>(state, new(InsertedStatus.Active));

    /// <summary>A safe edit of <see cref="Breaking"/>.</summary>
    [GrainType(Type)]
    internal sealed class BreakingWithLevel([PersistentState(State)] IPersistentState<Extended<InsertedStatus, int>> state)
        : DeviceGrain<Extended<InsertedStatus, int>>(state, new(InsertedStatus.Active, 7));
}
