using System.Reflection;

namespace Orleans.Replication.Internals;

/// <summary>
/// Explains a later major version of Orleans, for which NuGet only warns. Otherwise the silo would end with a
/// <see cref="TypeLoadException"/> that names no version.
/// </summary>
internal static class OrleansVersions
{
    private const int SupportedMajor = 10;

    /// <summary>The metadata token of the first reference to a type in a module (ECMA-335, II.22.38).</summary>
    private const int FirstTypeReference = 0x01000001;

    /// <summary>Does nothing with a supported version, or with one that has all types that this package uses.</summary>
    /// <exception cref="NotSupportedException">The process has a later Orleans, which lacks such a type.</exception>
    public static void Check() => Check(
        InternalParts.VersionOf(typeof(Grain).Assembly),
        () => FindMissingType(typeof(OrleansVersions).Module) ?? FindMissingType(typeof(InternalParts).Module));

    /// <inheritdoc cref="Check()"/>
    public static void Check(string? version, Func<TypeLoadException?> findMissingType)
    {
        if (!int.TryParse(version?.Split('.')[0], out var major) || major <= SupportedMajor || findMissingType() is not { } missing)
            return;
        throw new NotSupportedException(
            $"Orleans.Replication supports Orleans {SupportedMajor}, from {InternalParts.TestedOrleans} on. This process has "
            + $"Orleans {version}, which lacks a type that it needs. Use Orleans {SupportedMajor}, or a later Orleans.Replication. "
            + missing.Message,
            missing);
    }

    /// <summary>Loads each type of another assembly that a module refers to.</summary>
    public static TypeLoadException? FindMissingType(Module module)
    {
        for (var token = FirstTypeReference; ; token++)
        {
            try
            {
                module.ResolveType(token);
            }
            catch (TypeLoadException missing)
            {
                return missing;
            }
            catch (IOException)
            {
                // An application need not have the assemblies of features that it does not use.
            }
            catch (ArgumentOutOfRangeException)
            {
                return null;
            }
        }
    }
}
