using System.Buffers;
using System.Text.Json;

namespace Orleans.Replication.Raft.Consensus;

/// <summary>Uses the codec of a consensus. It stores only what it can decode, and its errors say what was written.</summary>
/// <param name="codec">The application's codec, or the default.</param>
/// <param name="isStrict">See <see cref="StateConsensus{TState}.StrictValues"/>.</param>
/// <param name="tryWarn">Logs a possible loss. Returns false while there is no log.</param>
internal sealed class CheckedCodec<T>(IConsensusCodec<T> codec, bool isStrict, Func<string, bool> tryWarn)
{
    /// <summary>Null if the application has chosen what is stored.</summary>
    private readonly JsonLossCheck? _readBack =
        codec is JsonConsensusCodec<T> { HasDefaultOptions: true } ? new(isStrict, tryWarn) : null;

    /// <exception cref="ArgumentException">The value cannot be encoded and decoded again.</exception>
    public ReadOnlyMemory<byte> Encode(T value)
    {
        ArgumentNullException.ThrowIfNull(value);
        try
        {
            var bytes = new ArrayBufferWriter<byte>();
            codec.Encode(value, bytes);
            var copy = codec.Decode(bytes.WrittenMemory);
            _readBack?.Check(value, bytes.WrittenMemory, copy);
            return bytes.WrittenMemory;
        }
        catch (Exception error) when (!LocalFailure.Is(error))
        {
            var place = error is JsonException { Path: { Length: > 1 } path } ? $"{path} of " : "";
            throw new ArgumentException(
                $"{codec.GetType()} cannot encode {place}{value.GetType()} and decode it again. Nothing was proposed. "
                + error.Message,
                nameof(value),
                error);
        }
    }

    /// <exception cref="UnreadableRevisionException">The state does not fit this member's classes.</exception>
    public AgreedState<T> Decode(long revision, in RevisionRecord record)
    {
        try
        {
            return new(revision, codec.Decode(record.State), record.Timestamp, record.Kind);
        }
        catch (Exception error) when (IsUnreadable(error))
        {
            throw new UnreadableRevisionException(
                $"Revision {revision} was made, but this member cannot read it: {error.Message} Do not repeat its commit. "
                + "Update this member, give a new constructor parameter a default value, or replace the state with "
                + "RollbackToAsync.",
                error)
            {
                Revision = revision,
            };
        }
    }

    /// <summary>
    /// An application may catch the exceptions of its own codec, so they keep their type. But an
    /// <see cref="ArgumentException"/> would mean that nothing was proposed.
    /// </summary>
    private bool IsUnreadable(Exception error) =>
        error is JsonException or ArgumentException || (codec is JsonConsensusCodec<T> && !LocalFailure.Is(error));
}
