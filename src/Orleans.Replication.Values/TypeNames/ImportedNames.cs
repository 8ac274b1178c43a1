using System.Reflection.Metadata;
using System.Text;
using System.Text.Unicode;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>
/// Gives imported JSON the current names of its classes. The names of another cluster are not added to the
/// <see cref="IAliasHistory"/>, because that could change how this cluster reads its other records.
/// </summary>
/// <param name="renamed">The classes of this silo, by the other names that they had in the source.</param>
/// <param name="findExisting">Finds the class that has a name today.</param>
internal sealed class ImportedNames(Dictionary<string, Type> renamed, Func<TypeName, Type?> findExisting)
{
    private readonly byte[][] _names = [.. renamed.Keys.Select(Encoding.UTF8.GetBytes)];

    /// <summary>Returns a value that is not JSON, or has no former name, as it is.</summary>
    public ReadOnlyMemory<byte> Replace(ReadOnlyMemory<byte> value) =>
        value.Span is [(byte)'{' or (byte)'[', ..] && Array.Exists(_names, name => value.Span.IndexOf(name) >= 0)
        && Utf8.IsValid(value.Span)
            ? Encoding.UTF8.GetBytes(StoredNames.Replace(Encoding.UTF8.GetString(value.Span), Find))
            : value;

    /// <summary>If a class with another alias has the name today, the source has never run with that class.</summary>
    private Type? Find(TypeName name) => findExisting(name) is var existing
        && existing?.IsDefined(typeof(AliasAttribute), inherit: false) == false
            ? existing
            : renamed.GetValueOrDefault(name.FullName) ?? existing;
}
