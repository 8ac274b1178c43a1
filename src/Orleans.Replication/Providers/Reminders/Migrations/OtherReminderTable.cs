using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>The reminder table of another provider. It is started at its first use, so a silo starts while that store is down.</summary>
internal sealed class OtherReminderTable(IReminderTable table, bool isOwned) : IDisposable
{
    /// <summary>The number of ranges in which a pass reads the ring of hashes.</summary>
    public const int Slices = 64;

    private readonly Lock _lock = new();
    private Task? _starting;

    /// <summary>Runs the registration of a provider, and returns its table instead of leaving it to the reminder service.</summary>
    /// <param name="serviceId">Replaces the silo's service id for this table; null to keep it.</param>
    /// <exception cref="OrleansConfigurationException">The callback adds no table.</exception>
    public static Func<IServiceProvider, OtherReminderTable> Capture(ISiloBuilder builder, Action<ISiloBuilder> addProvider, string? serviceId)
    {
        var services = builder.Services;
        var before = services.Where(IsTable).ToList();
        services.RemoveAll<IReminderTable>();
        addProvider(builder);
        var added = services.LastOrDefault(IsTable)
            ?? throw new OrleansConfigurationException(
                "The callback of the move adds no IReminderTable. Call the other provider's Use…ReminderService in it.");
        services.RemoveAll<IReminderTable>();
        services.Add(before);
        if (added.ImplementationType is not { } type)
        {
            return serviceId is null
                ? provider => new((IReminderTable)(added.ImplementationInstance ?? added.ImplementationFactory!(provider)), isOwned: false)
                : throw new OrleansConfigurationException("This reminder table cannot be given another ServiceId, because a factory creates it.");
        }

        object[] arguments = serviceId is null ? [] : [Options.Create(new ClusterOptions { ServiceId = serviceId })];
        return provider => new((IReminderTable)ActivatorUtilities.CreateInstance(provider, type, arguments), isOwned: true);
    }

    public static bool IsTable(ServiceDescriptor service) => service.ServiceType == typeof(IReminderTable) && !service.IsKeyedService;

    /// <summary>The range (begin, end] of a slice. The last one ends at 0.</summary>
    public static (uint Begin, uint End) RangeOf(int slice) => unchecked(((uint)slice << 26, (uint)(slice + 1) << 26));

    /// <summary>True if two reminders are both missing, or fire at the same times. Databases round these times.</summary>
    public static bool AreSame(ReminderEntry? one, ReminderEntry? other) => one is null || other is null
        ? one == other
        : Math.Abs(TicksOf(one) - TicksOf(other)) < TimeSpan.TicksPerSecond
            && Math.Abs(one.Period.Ticks - other.Period.Ticks) < TimeSpan.TicksPerMillisecond;

    public async Task<T> UseAsync<T>(Func<IReminderTable, Task<T>> use, CancellationToken cancellationToken)
    {
        Task starting;
        lock (_lock)
            starting = _starting is { IsFaulted: false, IsCanceled: false }
                ? _starting
                : _starting = Task.Run(() => table.StartAsync(), CancellationToken.None);
        await starting.WaitAsync(cancellationToken).ConfigureAwait(false);
        return await use(table).WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    public void Dispose()
    {
        if (isOwned)
            (table as IDisposable)?.Dispose();
    }

    private static long TicksOf(ReminderEntry entry) =>
        (entry.StartAt.Kind == DateTimeKind.Local ? entry.StartAt.ToUniversalTime() : entry.StartAt).Ticks;
}

/// <summary>Names a reminder.</summary>
internal readonly record struct ReminderId(GrainId Grain, string Name)
{
    public static ReminderId Of(ReminderEntry entry) => new(entry.GrainId, entry.ReminderName);

    public override string ToString() => $"reminder '{Name}' of grain {Grain}";
}
