using System.Buffers;
using System.Runtime.ExceptionServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Serializers;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Model;

/// <summary>
/// Writes the exceptions for which Orleans has no codec. Otherwise one such inner exception, for example of a JSON
/// library, replaces the whole error by a <see cref="CodecNotFoundException"/>. The receiver does not need this class.
/// </summary>
internal sealed class OtherExceptionsCodec(IServiceProvider services) : IGeneralizedCodec
{
    private IFieldCodec Standard => field ??= services.GetRequiredService<ExceptionCodec>();

    public bool IsSupportedType(Type type) => type.IsAssignableTo(typeof(Exception)) && !type.IsAbstract
        && !services.GetServices<IGeneralizedCodec>().Any(other => other != this && other.IsSupportedType(type));

    public void WriteField<TBufferWriter>(ref Writer<TBufferWriter> writer, uint fieldIdDelta, Type? expectedType, object? value)
        where TBufferWriter : IBufferWriter<byte> =>
        Standard.WriteField(ref writer, fieldIdDelta, expectedType, value is Exception error ? Portable(error) : null);

    public object? ReadValue<TInput>(ref Reader<TInput> reader, Field field) => Standard.ReadValue(ref reader, field);

    /// <summary>A receiver fails at a type whose assembly it lacks. So only our public types are sent by name.</summary>
    private static Exception Portable(Exception error)
    {
        var type = error.GetType();
        if (type.IsPublic && type.FullName!.StartsWith("Orleans.Replication.", StringComparison.Ordinal)
            && type.Name.EndsWith(nameof(Exception), StringComparison.Ordinal))
            return error;
        Exception text = error is ReplicationUnavailableException
            ? new ReplicationUnavailableException(error.Message, error.InnerException)
            : new UnavailableExceptionFallbackException($"{type}: {error.Message}", error.InnerException!);
        return error.StackTrace is { } trace ? ExceptionDispatchInfo.SetRemoteStackTrace(text, trace) : text;
    }
}
