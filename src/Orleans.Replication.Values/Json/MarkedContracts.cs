using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>The usual contracts of Newtonsoft.Json, which also obey the marks of other serializers. All our contracts start from these.</summary>
internal class MarkedContracts : DefaultContractResolver
{
    protected override JsonProperty CreateProperty(MemberInfo member, MemberSerialization memberSerialization)
    {
        var property = base.CreateProperty(member, memberSerialization);

        // Newtonsoft.Json looks for [NonSerialized] only on the member itself, and not on the field of a property.
        var isMarked = member.OwnField is { } field && field.IsDefined(typeof(NonSerializedAttribute)) && !field.IsDefined(typeof(IdAttribute));
        property.Ignored |= isMarked && !property.HasMemberAttribute && !member.IsDefined(typeof(IdAttribute))
            && member.DeclaringType!.IsOfApplication;
        return property;
    }
}
