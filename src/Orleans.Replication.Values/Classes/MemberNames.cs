using System.Reflection;
using System.Text.RegularExpressions;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>The rules for the names and marks of members. Reads, contracts and operations between builds all use these.</summary>
internal static partial class MemberNames
{
    /// <summary>
    /// Returns a name by which <c>Sold</c>, <c>_sold</c> and the compiler's field for it differ only in their case.
    /// </summary>
    public static string Plain(string? member) =>
        (member ?? "").Split('.')[^1].Replace(">k__BackingField", "", StringComparison.Ordinal).TrimStart('<', '_');

    /// <summary>Returns the name in the source, with its class. The compiler puts that of a property or a parameter in angle brackets.</summary>
    public static string InSource(MemberInfo member) => $"{member.DeclaringType}.{member.Name.TrimStart('<').Split('>')[0]}";

    /// <summary>Like <see cref="Plain"/>, and also the same for <c>TaxRate</c> and the JSON name <c>tax_rate</c>.</summary>
    public static string Loose(string member) => string.Concat(Plain(member).Where(char.IsLetterOrDigit)).ToUpperInvariant();

    /// <summary>True if two names differ at most in their <see cref="Plain"/> form. False for a missing name.</summary>
    public static bool AreSame(string? name, string? other) =>
        !string.IsNullOrEmpty(name) && Plain(name).Equals(Plain(other), StringComparison.OrdinalIgnoreCase);

    /// <summary>
    /// True if a member was renamed to make room for a new one with its name, as <c>OldPrice</c> or <c>LegacyPrice</c> beside a
    /// new <c>Price</c>. The builds before and after that read each other's values.
    /// </summary>
    /// <param name="keepsIds">
    /// True if the new member has an [Id] in the same section. Only then does <c>PriceV1</c> count too. Among the parameters of
    /// a record, <c>PriceV2</c> is as likely to be an inserted one.
    /// </param>
    public static bool IsFormerName(string? longer, string name, bool keepsIds)
    {
        var (whole, plain) = (Plain(longer), Plain(name));

        // The mark can contain a short name too, as in OldL. So each occurrence is tried alone.
        for (var at = 0; plain.Length > 0 && (at = whole.IndexOf(plain, at, StringComparison.OrdinalIgnoreCase)) >= 0; at++)
        {
            if (FormerMark().Match(whole.Remove(at, plain.Length)) is { Success: true } mark && (keepsIds || !mark.Groups["version"].Success))
                return true;
        }

        return false;
    }

    /// <summary>True if the application has marked a member, or the property of a backing field. Its value may then be lost.</summary>
    public static bool IsObsolete(MemberInfo member) => member.Has<ObsoleteAttribute>()
        || (member is FieldInfo && PropertiesFor(member).Any(property => property.Has<ObsoleteAttribute>()));

    /// <summary>Returns the properties that have the name of a field, as <c>Total</c> has that of <c>_total</c>.</summary>
    public static IEnumerable<MemberInfo> PropertiesFor(MemberInfo field) =>
        field.DeclaringType!.OwnMembers.Where(member => member is PropertyInfo && AreSame(field.Name, member.Name));

    /// <summary>Returns the <see cref="Loose"/> names of all fields and properties of a class, also of those that are not stored.</summary>
    public static HashSet<string> DeclaredIn(Type type) => [.. type.OwnLevels.SelectMany(level => level.OwnMembers).Select(one => Loose(one.Name))];

    [GeneratedRegex(@"^_*(old|former|legacy|obsolete|deprecated|(?<version>v\d+))_*$", RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex FormerMark();
}
