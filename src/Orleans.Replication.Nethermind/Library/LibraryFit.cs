using System.Reflection;

namespace Orleans.Replication.Nethermind.Library;

/// <summary>
/// Turns the runtime's errors about a library with other types or members into advice. It names no type of the library,
/// so it loads with any version.
/// </summary>
internal static class LibraryFit
{
    /// <summary>Loads all types of an assembly. That fails if an interface that one implements has changed.</summary>
    /// <exception cref="ReplicationConfigurationException">The library does not fit.</exception>
    public static void RequireTypesOf(Assembly assembly) => Use(assembly.GetTypes);

    /// <summary>Runs code that uses the library.</summary>
    /// <exception cref="ReplicationConfigurationException">The library does not fit.</exception>
    public static T Use<T>(Func<T> use)
    {
        try
        {
            return use();
        }
        catch (Exception error) when (FindMisfit(error) is { } misfit)
        {
            throw Advise(misfit);
        }
    }

    /// <inheritdoc cref="Use"/>
    public static async Task<T> UseAsync<T>(Func<Task<T>> use)
    {
        try
        {
            return await use().ConfigureAwait(false);
        }
        catch (Exception error) when (FindMisfit(error) is { } misfit)
        {
            throw Advise(misfit);
        }
    }

    private static Exception? FindMisfit(Exception? error) => error switch
    {
        TypeLoadException or MissingMemberException or FileLoadException or FileNotFoundException => error,
        ReflectionTypeLoadException { LoaderExceptions: var all } => all.FirstOrDefault(one => one is not null) ?? error,
        TypeInitializationException or TargetInvocationException => FindMisfit(error.InnerException),
        _ => null,
    };

    private static ReplicationConfigurationException Advise(Exception misfit) => new(
        "The loaded version of Nethermind.Libp2p does not fit this package. Reference all its packages as built from the "
        + $"library's commit b87fc19, or remove UseNethermindLibp2p(). The runtime says: {misfit.Message}",
        misfit);
}
