using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Warns once of each loss that a <see cref="ValueComparison"/> can neither prove nor exclude. Thread-safe.</summary>
internal sealed partial class LostMembers(ILogger logger)
{
    /// <summary>It grows only with the program. All types that are made from one generic class share the tokens of its members.</summary>
    private readonly ConcurrentDictionary<(Module Module, int Token), bool> _logged = [];

    /// <summary>Reports a field that has lost its value, and that no getter shows.</summary>
    public void Unshown(FieldInfo field, ComparisonRules rules)
    {
        if (IsFirst(field))
            LogLost(MemberNames.InSource(field), rules.RemedyFor(field, value: field));
    }

    public void TooLarge(Type @class)
    {
        if (IsFirst(@class))
            LogTooLarge(@class, WorkLimit.MaxParts, WorkLimit.MaxItems);
    }

    private bool IsFirst(MemberInfo subject) => _logged.TryAdd((subject.Module, subject.MetadataToken), true);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The value of {Member} is not stored, so the next read loses it. {Remedy}")]
    private partial void LogLost(string member, string remedy);

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "A {Class} has so much data in fields that are not stored that its writes are not checked completely. The limits are {MaxParts} "
        + "parts, and {MaxItems} items of one collection. Give each field with data an [Id], or it can lose that data. Mark each cache or "
        + "buffer [System.NonSerialized].")]
    private partial void LogTooLarge(Type @class, int maxParts, int maxItems);
}
