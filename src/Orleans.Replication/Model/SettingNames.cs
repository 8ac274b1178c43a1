using System.Reflection;
using Microsoft.Extensions.Configuration;
using Orleans.Configuration;

namespace Orleans.Replication.Model;

/// <summary>
/// Binds a configuration section, and throws when it contains an unknown name. The .NET binder ignores unknown names: with "Peer" instead of "Peers", each silo would form its own cluster.
/// </summary>
internal static class SettingNames
{
    /// <summary>Names that Orleans, its Aspire integration and this package use next to a provider's options.</summary>
    private static readonly string[] OfProviders = ["ProviderType", "ServiceKey", "SerializerKey"];

    /// <summary>Binds a provider's section.</summary>
    /// <param name="section">The section.</param>
    /// <param name="options">The options to set.</param>
    /// <param name="others">Types whose options may be in the same section, for silos and clients that share a configuration file.</param>
    /// <exception cref="ReplicationConfigurationException">The section contains an unknown name.</exception>
    public static void BindKnown<TOptions>(this IConfigurationSection section, TOptions options, params Type[] others) where TOptions : class
    {
        section.RequireKnown([typeof(TOptions), .. others]);
        section.Bind(options);
    }

    /// <summary>Binds <c>Orleans:Replication</c>. This section contains the options of silos with replicas, and of clients and silos without replicas.</summary>
    /// <exception cref="ReplicationConfigurationException">The section contains an unknown name.</exception>
    public static void BindReplication(this IConfiguration? configuration, object options)
    {
        if (configuration?.GetSection(RaftReplicationOptions.ConfigurationSection) is not { } section)
            return;
        section.RequireKnown(typeof(RaftReplicationOptions), typeof(RaftAccessOptions));
        section.Bind(options);
        if (options is RaftReplicationOptions silo && section[nameof(silo.Discovery)] is { Length: > 0 } names)
            silo.Discovery = names.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
    }

    /// <exception cref="ReplicationConfigurationException">The section contains an unknown name.</exception>
    public static void RequireKnown(this IConfigurationSection section, params Type[] options) => RequireKnown(section, options, OfProviders);

    private static void RequireKnown(IConfigurationSection section, IEnumerable<Type> options, IEnumerable<string> besides)
    {
        var properties = options.SelectMany(type => type.GetProperties(BindingFlags.Public | BindingFlags.Instance)).ToLookup(property => property.Name, StringComparer.OrdinalIgnoreCase);
        var known = properties.Select(property => property.Key).Concat(besides).ToHashSet(StringComparer.OrdinalIgnoreCase);
        foreach (var child in section.GetChildren())
        {
            if (!known.Contains(child.Key))
            {
                var nearest = known.MinBy(name => Distance(name.ToUpperInvariant(), child.Key.ToUpperInvariant()));
                throw new ReplicationConfigurationException($"The configuration has '{child.Path}', which is unknown. The nearest known name is '{nearest}'. Correct the name, or remove it.");
            }

            // An option may itself be a class with options. Check the names in it too.
            var groups = properties[child.Key].Select(property => property.PropertyType).Where(type => type.IsClass && type.Assembly.GetName().Name!.StartsWith("Orleans.Replication", StringComparison.Ordinal)).ToList();
            if (groups.Count > 0)
                RequireKnown(child, groups, []);

            // In a dictionary, each entry has options.
            var entries = properties[child.Key].Select(property => property.PropertyType).Where(type => type.IsGenericType && type.GetGenericTypeDefinition() == typeof(IDictionary<,>)).ToList();
            foreach (var entry in entries.Count > 0 ? child.GetChildren() : [])
                RequireKnown(entry, entries.Select(type => type.GenericTypeArguments[1]), []);
        }
    }

    /// <summary>The Levenshtein distance: the number of characters to add, remove or replace to change one text into the other.</summary>
    private static int Distance(string first, string second)
    {
        var row = Enumerable.Range(0, second.Length + 1).ToArray();
        for (var i = 1; i <= first.Length; i++)
        {
            var diagonal = row[0];
            row[0] = i;
            for (var j = 1; j <= second.Length; j++)
            {
                var replaced = diagonal + (first[i - 1] == second[j - 1] ? 0 : 1);
                diagonal = row[j];
                row[j] = Math.Min(replaced, Math.Min(row[j], row[j - 1]) + 1);
            }
        }

        return row[^1];
    }
}
