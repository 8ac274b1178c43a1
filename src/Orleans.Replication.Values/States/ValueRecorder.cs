using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Serialization;

namespace Orleans.Replication.Serialization.States;

/// <summary>
/// Lends this host's serializer to <see cref="StepValues"/>. It is a hosted service only to exist before the application
/// runs. Orleans' copier would not do: it does not guard the stack, and it needs a copier beside each own codec.
/// </summary>
internal sealed class ValueRecorder : IValueRecorder, IHostedService, IDisposable
{
    private readonly IServiceProvider _services;

    public ValueRecorder(IServiceProvider services)
    {
        _services = services;
        StepValues.Add(this);
    }

    private Serializer Serializer => field ??= _services.GetRequiredService<Serializer>();

    /// <remarks>An unchanged object is returned itself. So the checks of a write still see the members that are not stored.</remarks>
    public bool TryRestore<T>(T original, byte[] record, out T value)
    {
        value = original;
        if (TryRecord(original) is { } now && now.AsSpan().SequenceEqual(record))
            return true;
        try
        {
            value = BinaryDecoder.Decode<T>(Serializer.SessionPool, record)!;
            return true;
        }
        catch (Exception error) when (error is ObjectDisposedException or SerializerException or TypeLoadException)
        {
            // This host is gone, or does not know a type.
            return false;
        }
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose() => StepValues.Remove(this);

    public byte[]? TryRecord<T>(T value)
    {
        const string Kind = "A step";
        try
        {
            var writer = new FieldWriter();
            Nesting.SerializeGuarded(Serializer, value, writer, Kind);
            Nesting.Check(writer.WrittenMemory.Span, Kind, state: default);
            return writer.ToArray();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // Another host may know the type. Otherwise the commit fails in the same way, and names the state.
            return null;
        }
    }
}
