using System.Globalization;
using Orleans.Replication.Groups.ReadLeases;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>
/// Reads and checks <see cref="ReplicatedStateAttribute.ReadLease"/> and <see cref="ReplicatedStateAttribute.MaxAge"/>.
/// </summary>
internal static class ReadChoices
{
    /// <summary>Returns null if the text is missing, or is not a duration.</summary>
    public static TimeSpan? Parse(string? duration) =>
        TimeSpan.TryParse(duration, CultureInfo.InvariantCulture, out var parsed) ? parsed : null;

    /// <exception cref="ReplicationConfigurationException">The attribute is invalid.</exception>
    public static void Check(Type grainClass, Type facet, ReplicatedStateAttribute state)
    {
        if (FindFault(facet, state) is { } fault)
            throw new ReplicationConfigurationException(
                $"The state '{state.StateName}' of the grain class {grainClass} has {fault}");
    }

    private static string? FindFault(Type facet, ReplicatedStateAttribute state) => state switch
    {
        { ReadLease: not null } when facet.GetGenericTypeDefinition() != typeof(IReplicatedState<>) =>
            "a ReadLease, but it is a collection. Keep the items in an IReplicatedState<T>, or use MaxAge.",
        { ReadLease: { } lease } when !(Parse(lease) >= ReadLease.MinLength && Parse(lease) <= ReadLease.MaxLength) =>
            $"the ReadLease '{lease}'. Write hours, minutes and seconds from \"00:00:00.01\" to \"00:00:02\", for example "
            + "\"00:00:00.25\".",
        { ReadLease: not null, MaxAge: not null } or { ReadLease: not null, Consistency: ReadConsistency.Stale } =>
            "a ReadLease, which reads with MaxAge or Consistency = Stale do not use. Remove one of them.",

        // .NET reads a number alone as days.
        { MaxAge: { } age } when !(Parse(age) >= TimeSpan.Zero && age.Contains(':', StringComparison.Ordinal)) =>
            $"the MaxAge '{age}'. Write hours, minutes and seconds, for example \"00:00:00.05\".",
        { MaxAge: not null, Consistency: not ReadConsistency.Linearizable } or { MaxAge: not null, MaxStaleness: not null } =>
            "MaxAge together with Consistency or MaxStaleness. Remove these, because MaxAge decides how the state is read.",
        _ => null,
    };
}
