using System.Collections.Concurrent;
using Orleans.Replication.Groups.TypeNames;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>Deserializes the payload of a row as its grain would.</summary>
internal sealed class PayloadCheck(IGrainStorageSerializer serializer, RenamedTypes renamed)
{
    private readonly ConcurrentDictionary<Type, IReader> _readers = [];

    private interface IReader
    {
        Task ReadAsync(IGrainStorageSerializer serializer, RenamedTypes renamed, byte[] payload, CancellationToken cancellationToken);
    }

    /// <returns>Null if the payload is readable, or if it or its type is unknown.</returns>
    public async ValueTask<string?> FindErrorAsync(Type? type, byte[]? payload, CancellationToken cancellationToken)
    {
        if (type is null || payload is null)
            return null;
        var reader = _readers.GetOrAdd(type, static type => (IReader)Activator.CreateInstance(typeof(Reader<>).MakeGenericType(type))!);
        try
        {
            await reader.ReadAsync(serializer, renamed, payload, cancellationToken).ConfigureAwait(false);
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
        public Task ReadAsync(IGrainStorageSerializer serializer, RenamedTypes renamed, byte[] payload, CancellationToken cancellationToken) =>
            renamed.ReadAsync<T>(serializer, payload, GrainStateSerializer.ReadAsync<T>, state: default, cancellationToken)
                .AsTask();
    }
}
