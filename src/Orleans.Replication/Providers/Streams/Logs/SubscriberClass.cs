using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>A grain class with implicit subscriptions, as this silo sees it at one moment. Immutable.</summary>
/// <param name="patterns">Orleans' patterns of the namespaces that it subscribes to.</param>
/// <param name="bindings">Null if Orleans does not know the class now.</param>
/// <param name="silos">The silos that have the class.</param>
internal sealed class SubscriberClass(
    GrainType type, string[] patterns, GrainBindings? bindings, HashSet<SiloAddress> silos, IServiceProvider services)
{
    private readonly IStreamNamespacePredicate?[] _predicates = Array.ConvertAll(patterns, pattern => Parse(pattern, services));

    /// <summary>For each pattern, the mapper to the grain's key; null if every key fits.</summary>
    private readonly IStreamIdMapper?[] _mappers = bindings is null
        ? []
        : [.. StreamsOf(bindings).Select(binding => FindMapper(binding, services))];

    public GrainType Type => type;

    public string[] Patterns => patterns;

    public HashSet<SiloAddress> Silos => silos;

    /// <summary>True if Orleans finds this subscriber for a stream that an agent registers now.</summary>
    public bool IsBound => bindings is not null;

    public static string[] PatternsOf(GrainBindings bindings) =>
        [.. StreamsOf(bindings).Select(binding => binding[WellKnownGrainTypeProperties.StreamBindingPatternKey])];

    public bool Subscribes(StreamId stream) => Enumerable.Range(0, patterns.Length).Any(index => Matches(index, stream));

    /// <summary>True if the class was bound all the time since an earlier moment. A silo that has left never returns.</summary>
    public bool Continues(SubscriberClass earlier) =>
        IsBound && silos.Overlaps(earlier.Silos) && patterns.SequenceEqual(earlier.Patterns);

    /// <summary>Returns why Orleans cannot name this subscriber of a stream. It would retry for ever, and stop the queue.</summary>
    [SuppressMessage("Design", "CA1031", Justification = "The mapper may be the application's. The caller gets its exception.")]
    public ArgumentException? FindMisfit(StreamId stream)
    {
        try
        {
            for (var index = 0; index < _mappers.Length; index++)
            {
                if (_mappers[index] is { } mapper && Matches(index, stream))
                    mapper.GetGrainKeyId(bindings!, stream);
            }

            return null;
        }
        catch (Exception error)
        {
            return new(
                $"Stream {stream} cannot have events: its key does not fit its implicit subscriber '{type}'. Use a key of the "
                + $"kind that this grain class has. {error.Message}", error);
        }
    }

    private static IEnumerable<IReadOnlyDictionary<string, string>> StreamsOf(GrainBindings bindings) => bindings.Bindings
        .Where(binding => binding.TryGetValue(WellKnownGrainTypeProperties.BindingTypeKey, out var kind)
            && kind == WellKnownGrainTypeProperties.StreamBindingTypeValue)
        .OrderBy(binding => binding[WellKnownGrainTypeProperties.StreamBindingPatternKey], StringComparer.Ordinal);

    private static IStreamIdMapper? FindMapper(IReadOnlyDictionary<string, string> binding, IServiceProvider services) =>
        binding.GetValueOrDefault(WellKnownGrainTypeProperties.StreamIdMapperKey) is { Length: > 0 } name
            ? services.GetKeyedService<IStreamIdMapper>(name)
            : binding.GetValueOrDefault(WellKnownGrainTypeProperties.LegacyGrainKeyType) is null or nameof(String)
                ? null
                : services.GetKeyedService<IStreamIdMapper>(DefaultStreamIdMapper.Name);

    /// <returns>Null if this silo lacks the code of the predicate. Then the class may subscribe to any stream.</returns>
    [SuppressMessage("Design", "CA1031", Justification = "The predicate is the application's, and may have left with its class.")]
    private static IStreamNamespacePredicate? Parse(string pattern, IServiceProvider services)
    {
        try
        {
            return services.GetServices<IStreamNamespacePredicateProvider>()
                .Select(provider => provider.TryGetPredicate(pattern, out var predicate) ? predicate : null)
                .FirstOrDefault(predicate => predicate is not null);
        }
        catch (Exception)
        {
            return null;
        }
    }

    private bool Matches(int index, StreamId stream) =>
        stream.GetNamespace() is var name && !string.IsNullOrWhiteSpace(name) && _predicates[index]?.IsMatch(name) != false;
}

/// <summary>The grain classes of the cluster at one moment. Immutable.</summary>
/// <param name="Implicit">The classes with implicit subscriptions, also absent ones, unless they were released.</param>
/// <param name="Present">All classes that an active silo has.</param>
/// <param name="Released">The classes for which no event waits while they are absent.</param>
internal sealed record ClassView(
    MajorMinorVersion Version, SubscriberClass[] Implicit, HashSet<GrainType> Present, HashSet<GrainType> Released)
{
    /// <summary>Removes the type arguments of a generic class.</summary>
    public static GrainType ClassOf(GrainType type) =>
        GenericGrainType.TryParse(type, out var generic) ? generic.GetUnconstructedGrainType().GrainType : type;

    public bool IsAbsent(GrainType type) =>
        !Present.Contains(type) && !type.IsClient() && !type.IsSystemTarget() && !Present.Contains(ClassOf(type));

    /// <inheritdoc cref="SubscriberClass.FindMisfit"/>
    public ArgumentException? FindMisfit(StreamId stream)
    {
        foreach (var one in Implicit)
        {
            if (one.FindMisfit(stream) is { } misfit)
                return misfit;
        }

        return null;
    }
}
