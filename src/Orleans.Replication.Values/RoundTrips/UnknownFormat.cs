using System.Reflection;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>A serializer of the application. Nothing is proven, so each of its values is decoded and compared.</summary>
internal sealed class UnknownFormat() : StoredFormat(UnknownModels.Instance)
{
    /// <summary>Many serializers store a time without its kind, or as UTC.</summary>
    public override bool KeepsKinds => false;

    public override ProvenMember[]? ProveClass(Type type) => null;

    public override bool ProveBuiltIn(Type type) => false;

    public override string RemedyFor(MemberInfo member, object? value) => "Declare it in a way that the provider's serializer stores. "
        + HowToExempt(member, "System.Runtime.Serialization.IgnoreDataMember");

    public override string RemedyForUnion(Type union) => "The provider's serializer cannot store this union. Use one member for each case.";
}
