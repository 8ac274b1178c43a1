using System.Collections.Concurrent;
using Orleans.Replication.Serialization.Values;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Deserializes the payload of a row as its grain would.</summary>
internal sealed class PayloadCheck(ProviderValues values)
{
    private readonly ConcurrentDictionary<Type, IReader> _readers = [];

    private interface IReader
    {
        Task ReadAsync(ProviderValues values, byte[] payload, CancellationToken cancellationToken);
    }

    /// <returns>Null if the payload is readable, or if it or its type is unknown.</returns>
    public async ValueTask<string?> FindErrorAsync(Type? type, byte[]? payload, CancellationToken cancellationToken)
    {
        if (type is null || payload is null)
            return null;
        var reader = _readers.GetOrAdd(type, static type => (IReader)Activator.CreateInstance(typeof(Reader<>).MakeGenericType(type))!);
        try
        {
            await reader.ReadAsync(values, payload, cancellationToken).ConfigureAwait(false);
            return null;
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException or ReplicationUnavailableException))
        {
            // The message may quote the state, which must not reach logs and health checks.
            return error.GetType().Name;
        }
    }

    private sealed class Reader<T> : IReader
    {
        public Task ReadAsync(ProviderValues values, byte[] payload, CancellationToken cancellationToken) =>
            values.ReadAsync<T>(payload, state: default, cancellationToken).AsTask();
    }
}
