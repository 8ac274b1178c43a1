using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>
/// Answers code that is probably wrong, but may be right: with one warning, or with an exception. Thread-safe.
/// </summary>
/// <param name="isStrict">See the option <c>StrictGrains</c>.</param>
internal sealed partial class Strictness(bool isStrict, ILogger logger)
{
    /// <summary>Names of states can be made at run time. After this number of warnings, no further one is logged.</summary>
    private const int MaxWarnings = 1_000;

    private readonly ConcurrentDictionary<object, bool> _logged = [];

    public bool IsStrict => isStrict;

    /// <summary>See the option <c>CatalogChanges</c>.</summary>
    public IList<string> Permits { get; init; } = [];

    /// <param name="subject">Equal subjects share one warning.</param>
    /// <param name="describe">Returns the problem and its remedy.</param>
    /// <exception cref="ReplicationConfigurationException">The option is set.</exception>
    public void Report(object subject, Func<string> describe)
    {
        if (isStrict)
            throw new ReplicationConfigurationException($"{describe()} StrictGrains refuses this. Nothing was written.");
        if (IsFirst(subject))
            LogDoubt(describe().ReplaceLineEndings(" "));
    }

    /// <summary>Like <see cref="Report"/>, for intended code, and for a guess that is too weak for a refusal. Never throws.</summary>
    public void Warn(object subject, Func<string> describe)
    {
        if (IsFirst(subject))
            LogHint(describe().ReplaceLineEndings(" "));
    }

    /// <summary>Logs once why an immutable state is slower than its author expects.</summary>
    public void NoteUnshared(Type state, string member)
    {
        if (IsFirst(state))
            LogUnshared(state, member);
    }

    private bool IsFirst(object subject) =>
        !_logged.ContainsKey(subject) && _logged.Count < MaxWarnings && _logged.TryAdd(subject, true);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem} The option StrictGrains would refuse this.")]
    private partial void LogDoubt(string problem);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem}")]
    private partial void LogHint(string problem);

    [LoggerMessage(Level = LogLevel.Information,
        Message = "{State} has [Immutable], but a caller could change its member {Member}. So each read decodes a new object. "
            + "To share one, use init and a read-only type, or mark that member [Immutable].")]
    private partial void LogUnshared(Type state, string member);
}
