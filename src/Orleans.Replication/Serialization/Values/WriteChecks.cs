using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.States;

namespace Orleans.Replication.Serialization.Values;

/// <summary>
/// Decides which writes of one provider are decoded before they are stored: the first of each class, and then one a
/// second. After a failure, it is each write of that class. Thread-safe.
/// </summary>
/// <param name="decodesAll">See <see cref="RaftReplicationOptions.DecodeEveryWrite"/>.</param>
/// <param name="time">The clock of the samples.</param>
/// <param name="lost">Null if nobody is warned.</param>
internal sealed class WriteChecks(bool decodesAll, TimeProvider time, LostMembers? lost = null)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>When a class was last decoded; null after a failure. It grows only with the classes of the program.</summary>
    private readonly ConcurrentDictionary<Type, long?> _passedAt = [];

    public static WriteChecks Create(IServiceProvider services) => new(
        services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.DecodeEveryWrite,
        SiloTime.Of(services),
        services.GetService<LostMembers>());

    public static Type ClassOf<T>(T value) => value?.GetType() ?? typeof(T);

    /// <summary>If several callers ask after a second, only one of them must decode.</summary>
    public bool IsDue(Type type) =>
        decodesAll || !_passedAt.TryGetValue(type, out var passed) || passed is not { } at
        || (time.GetElapsedTime(at) >= Interval && _passedAt.TryUpdate(type, time.GetTimestamp(), at));

    public void Pass(Type type) => _passedAt.AddOrUpdate(
        type, static (_, now) => now, static (_, before, now) => before is null ? null : now, time.GetTimestamp());

    /// <summary>Warns of the members that a binary value has, and its decoded copy lacks. Does not throw.</summary>
    public void Compare(object? value, ReadOnlySpan<byte> bytes, object? copy) => lost?.Compare(value, bytes, () => copy);

    public void Fail(Type type) => _passedAt[type] = null;
}
