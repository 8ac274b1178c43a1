using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Serialization.TypeNames;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Reads a class name in stored grain states, journals and transactional states as another class. A class that keeps
    /// its <see cref="AliasAttribute"/> rarely needs this: the error of an unreadable record says when.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="formerName">
    /// The former <see cref="Type.FullName"/>, without the assembly: <c>Shop.Basket</c>, <c>Shop.Basket+Item</c> or
    /// <c>Shop.Box`1</c>. While a class has this name, the name means that class wherever it fits the declared
    /// type. Naming that class itself confirms that no record remains of another class that had the name before.
    /// </param>
    /// <param name="type">The class today; for a generic class, its definition, such as <c>typeof(Box&lt;&gt;)</c>.</param>
    /// <exception cref="ArgumentException">The name is not the full name of a class, or the type has arguments.</exception>
    public static ISiloBuilder AddRaftFormerTypeName(this ISiloBuilder builder, string formerName, Type type)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrWhiteSpace(formerName);
        ArgumentNullException.ThrowIfNull(type);
        if (StoredNames.Parse(formerName.Trim()) is not { IsSimple: true } name)
            throw new ArgumentException($"'{formerName}' is not the full name of one class, such as 'Shop.Basket'.", nameof(formerName));
        if (type.IsConstructedGenericType || type.HasElementType)
            throw new ArgumentException($"{type} has arguments. Name each renamed class by itself, as in typeof(Box<>).", nameof(type));
        builder.Services.AddSingleton(new FormerTypeName(name.FullName, type));
        return builder;
    }
}
