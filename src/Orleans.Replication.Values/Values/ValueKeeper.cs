using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.TextJson;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Serialization.Values;

/// <summary>A record to store, and what the save after it must keep.</summary>
internal readonly record struct KeptRecord(ReadOnlyMemory<byte> Bytes, KeptMembers? Kept);

/// <summary>Keeps the unknown members of the states of one provider. Thread-safe.</summary>
/// <param name="provider">The name of the provider in the catalog.</param>
internal sealed class ValueKeeper(ProviderValues values, RecordFormat format, IKeptRules rules, string provider)
{
    /// <returns>Null for a serializer of the application, whose records nobody else can read.</returns>
    public static ValueKeeper? Create(IServiceProvider services, ProviderValues values, string provider)
    {
        RecordFormat? format = values switch
        {
            { JsonSettings: { } settings } => new JsonRecords(() => new JsonModels(settings, JsonContracts.FindOwn(settings))),
            { TextJsonOptions: { } options } => new JsonRecords(() => new TextJsonModels(options)),
            { IsOrleansBinary: true } => new BinaryRecords(
                services.GetRequiredService<RenamedTypes>().Members, services.GetRequiredService<SerializerSessionPool>()),
            _ => null,
        };
        return format is not null && services.GetService<IKeptRules>() is { } rules ? new(values, format, rules, provider) : null;
    }

    /// <summary>Call it before the application gets the value.</summary>
    /// <returns>Null if a save has nothing to keep.</returns>
    /// <exception cref="ReplicationUnavailableException">The contracts are needed, and cannot be read now.</exception>
    public async ValueTask<KeptMembers?> FindAsync<T>(
        ReadOnlyMemory<byte> stored, T? value, (GrainId Grain, string Name) state, CancellationToken cancellationToken)
    {
        if (value is null || !format.MayHaveUnknown(typeof(T), stored.Span))
            return null;
        return await KeptMembers.FindAsync(format, stored.ToArray(), value, rules, new(state.Grain, state.Name, provider), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Adds the kept members to a new record. It uses the value only before its first wait.</summary>
    /// <param name="start">Where the value starts in <paramref name="written"/>.</param>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public async ValueTask<KeptRecord> AddToAsync<T>(ReadOnlyMemory<byte> written, int start, T value, KeptMembers kept, StateOrigin origin)
    {
        byte[] record = [.. written.Span[..start], .. kept.AddTo(written[start..], value, origin).Span];
        var next = kept.After(record.AsMemory(start), value);
        try
        {
            await values.ReadAsync<T>(record.AsMemory(start)).ConfigureAwait(false);
            return new(record, next);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or ReplicationUnavailableException))
        {
            return new(kept.GiveUp(written), Kept: null);
        }
    }
}
