using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft;

/// <summary>
/// The settings that must be equal on all members of a group. They are part of the replicated state. The first leader writes them from its <see cref="RaftGroupOptions"/>. After
/// that, every member uses the group's settings and ignores its own options for them. Change them with <see cref="RaftGroup.ChangeSettingsAsync"/>.
/// </summary>
public sealed record RaftGroupSettings
{
    /// <inheritdoc cref="RaftOptions.MinElectionTimeout"/>
    public required TimeSpan MinElectionTimeout { get; init; }

    /// <inheritdoc cref="RaftOptions.MaxElectionTimeout"/>
    public required TimeSpan MaxElectionTimeout { get; init; }

    /// <inheritdoc cref="RaftOptions.MaxClockDrift"/>
    public required double MaxClockDrift { get; init; }

    /// <inheritdoc cref="RaftOptions.SessionTimeout"/>
    public required TimeSpan SessionTimeout { get; init; }

    /// <inheritdoc cref="RaftOptions.MaxCommandBytes"/>
    public required int MaxCommandBytes { get; init; }

    /// <summary>The settings that a member with these options writes for a new group.</summary>
    internal static RaftGroupSettings Of(RaftOptions options) => new()
    {
        MinElectionTimeout = options.MinElectionTimeout,
        MaxElectionTimeout = options.MaxElectionTimeout,
        MaxClockDrift = options.MaxClockDrift,
        SessionTimeout = options.SessionTimeout,
        MaxCommandBytes = options.MaxCommandBytes,
    };

    internal static RaftGroupSettings Decode(ReadOnlySpan<byte> encoded)
    {
        var message = GroupSettings.Parser.ParseFrom(encoded);
        return new()
        {
            MinElectionTimeout = new TimeSpan(message.MinElectionTimeoutTicks),
            MaxElectionTimeout = new TimeSpan(message.MaxElectionTimeoutTicks),
            MaxClockDrift = message.MaxClockDrift,
            SessionTimeout = new TimeSpan(message.SessionTimeoutTicks),
            MaxCommandBytes = message.MaxCommandBytes,
        };
    }

    internal byte[] Encode() => Google.Protobuf.MessageExtensions.ToByteArray(new GroupSettings
    {
        MinElectionTimeoutTicks = MinElectionTimeout.Ticks,
        MaxElectionTimeoutTicks = MaxElectionTimeout.Ticks,
        MaxClockDrift = MaxClockDrift,
        SessionTimeoutTicks = SessionTimeout.Ticks,
        MaxCommandBytes = MaxCommandBytes,
    });

    /// <exception cref="ArgumentException">A value is out of range, or conflicts with another value.</exception>
    internal void Validate()
    {
        RaftOptions.Require(MinElectionTimeout, MinElectionTimeout >= TimeSpan.FromMilliseconds(50) && MinElectionTimeout <= LongestPromise, "50 ms to 1 minute");
        RaftOptions.Require(
            MaxElectionTimeout, MaxElectionTimeout >= MinElectionTimeout * 1.5 && MaxElectionTimeout <= TimeSpan.FromMinutes(5),
            $"at least 1.5 times {nameof(MinElectionTimeout)} (SAFETY S17: a narrow range splits votes), at most 5 minutes");
        RaftOptions.Require(MaxClockDrift, MaxClockDrift is >= 0 and <= 1, "0 to 1, for example 0.2");
        RaftOptions.Require(SessionTimeout, SessionTimeout >= TimeSpan.FromMinutes(1), "at least 1 minute");
        RaftOptions.Require(MaxCommandBytes, MaxCommandBytes is >= 1024 and <= LargestCommandBytes, "1 KiB to 32 MiB");
    }

    /// <summary>The maximum of <see cref="MinElectionTimeout"/>. A member never promises for a longer time not to vote.</summary>
    internal static readonly TimeSpan LongestPromise = TimeSpan.FromMinutes(1);

    /// <summary>The maximum of <see cref="MaxCommandBytes"/>.</summary>
    internal const int LargestCommandBytes = 32 << 20;

    /// <summary>Lists the differences to the group's settings, each with both values. Empty if there are none.</summary>
    internal string DescribeDifferences(RaftGroupSettings group)
    {
        var differences = new List<string>();
        Compare(nameof(MinElectionTimeout), MinElectionTimeout, group.MinElectionTimeout);
        Compare(nameof(MaxElectionTimeout), MaxElectionTimeout, group.MaxElectionTimeout);
        Compare(nameof(MaxClockDrift), MaxClockDrift, group.MaxClockDrift);
        Compare(nameof(SessionTimeout), SessionTimeout, group.SessionTimeout);
        Compare(nameof(MaxCommandBytes), MaxCommandBytes, group.MaxCommandBytes);
        return string.Join(", ", differences);

        void Compare<T>(string name, T own, T groups) where T : IFormattable
        {
            if (!own.Equals(groups))
                differences.Add(string.Create(System.Globalization.CultureInfo.InvariantCulture, $"{name} is {groups} in the group and {own} in the options"));
        }
    }
}
