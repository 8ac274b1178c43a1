using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Model;

namespace Orleans.Replication.Internals;

/// <summary>A private or internal part of Orleans or of the host. Any other version may lack it.</summary>
/// <param name="name">The name in messages and in docs/reference/orleans-internals.md.</param>
internal abstract class Part(string name)
{
    public string Name => name;

    public abstract bool Exists { get; }
}

/// <summary>A part, and how to find it. Declare each as a static field in this folder, where the tests look for them.</summary>
/// <param name="find">Returns null if the part is missing, or does not have the expected shape.</param>
internal sealed class Part<T>(string name, Func<T?> find) : Part(name)
    where T : class
{
    private readonly Lazy<T?> _value = new(() =>
    {
        try
        {
            return find();
        }
        catch (AmbiguousMatchException)
        {
            return null;
        }
    });

    public override bool Exists => Value is not null;

    /// <summary>Only for <see cref="InternalParts"/>.</summary>
    public T? Value => _value.Value;
}

/// <summary>
/// Hands out the <see cref="Part"/>s. The packages accept later versions of Orleans, so each user of a part decides what
/// happens without it: <see cref="Require"/> refuses, and <see cref="Prefer"/> allows a fallback. Thread-safe.
/// </summary>
internal sealed partial class InternalParts(ILoggerFactory loggers)
{
    /// <summary>A test compares this with the version that the project builds against.</summary>
    public const string TestedOrleans = "10.4.2";

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Internals);
    private readonly ConcurrentDictionary<string, bool> _warned = [];

    /// <summary>For tests: the name of a part that counts as missing.</summary>
    public string? Hidden { get; init; }

    private static string Versions =>
        $"This process has Orleans {VersionOf(typeof(Grain).Assembly)} on .NET {Environment.Version}. "
        + $"Orleans.Replication {VersionOf(typeof(Part).Assembly)} was tested with Orleans {TestedOrleans} on .NET 11.";

    public static void AddTo(IServiceCollection services) => services.TryAddSingleton<InternalParts>();

    /// <returns>Null if the part is missing.</returns>
    public T? Find<T>(Part<T> part)
        where T : class => part.Name == Hidden ? null : part.Value;

    public bool Has(params Part[] parts) => !Missing(parts).Any();

    /// <summary>Refuses a feature that would lose a guarantee without these parts.</summary>
    /// <param name="feature">The subject of the message, for example "Stream provider 'events'".</param>
    /// <exception cref="NotSupportedException">A part is missing.</exception>
    public void Require(string feature, params Part[] parts)
    {
        if (!Has(parts))
        {
            throw new NotSupportedException(
                $"{feature} needs internal parts of Orleans or .NET that are missing or have changed: "
                + $"{string.Join(", ", Missing(parts))}. {Versions} Use the tested versions, or a later "
                + "Orleans.Replication. Do not trim their assemblies.");
        }
    }

    /// <summary>Returns false, and logs one warning, if the caller must do without a part.</summary>
    /// <param name="fallback">A sentence that tells the operator what is different now.</param>
    public bool Prefer(string fallback, params Part[] parts)
    {
        if (Has(parts))
            return true;
        if (_warned.TryAdd(fallback, true))
            LogFallback(string.Join(", ", Missing(parts)), fallback, Versions);
        return false;
    }

    public static string? VersionOf(Assembly assembly) =>
        assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion.Split(
            '+', ' ')[0].TrimEnd('.');

    private IEnumerable<string> Missing(Part[] parts) =>
        parts.Where(part => part.Name == Hidden || !part.Exists).Select(part => part.Name);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "Internal parts of Orleans or .NET are missing or have changed: {Parts}. {Fallback} {Versions}")]
    private partial void LogFallback(string parts, string fallback, string versions);
}
