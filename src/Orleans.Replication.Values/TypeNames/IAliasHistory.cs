namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>The class names and aliases that the releases of the application have had in this cluster.</summary>
internal interface IAliasHistory
{
    /// <summary>The classes of this silo, by alias.</summary>
    IReadOnlyDictionary<string, Type> Types { get; }

    /// <summary>
    /// The names that one class of this silo has today, and another one had before, each with that other class. A record
    /// with such a name may mean either of them. Empty until the table was read.
    /// </summary>
    IReadOnlyList<(string Name, Type Former)> Reused { get; }

    /// <summary>Returns the aliases that a class name has had.</summary>
    /// <exception cref="ReplicationUnavailableException">The group did not answer.</exception>
    Task<IReadOnlyList<string>> FindAsync(string name, CancellationToken cancellationToken);
}

/// <summary>A class with an <see cref="AliasAttribute"/>.</summary>
/// <param name="Name">The <see cref="Type.FullName"/>.</param>
/// <param name="Alias">The alias.</param>
internal readonly record struct TypeAlias(string Name, string Alias);
