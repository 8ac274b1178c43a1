using System.Text;
using Orleans.Configuration;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>A silo expects the data of a known name in another place.</summary>
/// <param name="Claim">What the silo's settings or attributes declare.</param>
/// <param name="Places">Where the data is.</param>
/// <param name="Generation">The generation of the entry; 0 if there is none, and the data itself was found.</param>
internal sealed record CatalogConflict(CatalogEntry Claim, IReadOnlyList<string> Places, long Generation)
{
    /// <summary>True if only the number of shards differs. No command changes that.</summary>
    public bool IsOfCount => Kind == DataNames.Group && DataNames.CountOf(Places[0]) > 0 && DataNames.CountOf(Claim.Places[0]) > 0;

    /// <summary>True if both service ids have the form that Aspire draws anew for each run. Such ids name no service.</summary>
    public bool IsOfDrawnServices => Kind == DataNames.Service && Places.Concat(Claim.Places)
        .All(id => id.Length == 25 && id.All(letter => letter is (>= 'a' and <= 'z' and not ('i' or 'l' or 'o')) or (>= '0' and <= '9')));

    /// <summary>The value of <see cref="RaftReplicationOptions.CatalogChanges"/> that allows this change, once.</summary>
    public string Permit => FormerSerializers is null
        ? $"{DataNames.AsListItem(Claim.Name)}@{Generation}"
        : PermitOfSerializer(Claim.Name, Claim.Serializers[0]);

    /// <summary>If the place is right, but the provider has data and a new serializer: the former ones. Otherwise null.</summary>
    public IReadOnlyList<string>? FormerSerializers { get; init; }

    private string Kind => DataNames.KindOf(Claim.Name);

    /// <summary>True if the silo must not use a provider because of this conflict.</summary>
    /// <param name="provider">The provider's name in the catalog.</param>
    /// <param name="group">The group or shard set that the provider names.</param>
    /// <param name="grainType">The type of the grain; the default for a call that is not about one grain.</param>
    public bool Blocks(string provider, string group, GrainType grainType) => Kind switch
    {
        DataNames.Service => true,
        DataNames.Group => DataNames.Split(Claim.Name).Name == group,
        DataNames.Grain => Claim.Places.Contains(provider) && !Places.Contains(provider)
            && Encoding.UTF8.GetString(DataNames.WithoutArguments(grainType.AsSpan())) == Claim.GrainType,
        _ => Claim.Name == provider,
    };

    public override string ToString() => Describe(0);

    /// <summary>Names both values, and how to make the change on purpose.</summary>
    /// <param name="index">The position of the <see cref="Permit"/> in the setting.</param>
    public string Describe(int index)
    {
        var setting = DataNames.SettingOf(Permit, index);
        if (FormerSerializers is not null)
        {
            return $"'{Claim.Name}' has the serializer {Claim.Serializers[0]} on this silo, but it has used "
                + $"{string.Join(", ", FormerSerializers)} so far. Stored data is not converted, so grains may fail to read it. Undo the "
                + "change of UseBinarySerializer, SerializerKey or GrainStorageSerializer. If the new serializer reads that data, "
                + $"accept it with the setting {setting}";
        }

        var (stored, claimed) = (Quote(Places), Quote(Claim.Places));
        var found = Kind switch
        {
            DataNames.Service => $"The data of this cluster belongs to the service {stored}, but this silo has the ServiceId {claimed}.",
            DataNames.Group => $"The catalog has '{Claim.Name}' as {stored}, but the Groups and Shards of this silo have it as {claimed}.",
            _ when Generation == 0 => $"The data of '{Claim.Name}' is in {stored}, but this silo looks for it in {claimed}, which has none.",
            _ => $"The catalog has the data of '{Claim.Name}' in {stored}, but this silo looks for it in {claimed}.",
        };
        if (IsOfCount)
        {
            return $"{found} The number of shards cannot change; 'orleans-replication move' brings the data to a new set. "
                + $"Write the Count {DataNames.CountOf(Places[0])}.";
        }

        var effect = Kind == DataNames.Service ? "hand the data to this service" : "make the change on purpose, and leave the data behind";
        var arguments = string.Join(' ', Claim.Places.Prepend(Claim.Name).Select(DataNames.ForShell));
        var command = Generation == 0 ? "" : $"run: orleans-replication catalog set {arguments} --at ADDRESS   or ";
        if (Kind == DataNames.Grain && (Places, Claim.Places) is ([var from], [var to]) && DataNames.ChangesKind(from, to))
        {
            found += " To take the data along, pause the calls of that grain type. While the former build still runs, run: "
                + $"orleans-replication export FILE --type {DataNames.ForShell(Claim.GrainType)} --provider "
                + $"{DataNames.ForShell(from)} --at ADDRESS   Then make the change as below, and run: "
                + $"orleans-replication import FILE --map {DataNames.ForShell($"{from}={to}")} --at ADDRESS   Otherwise:";
        }

        return $"{found} Correct this silo. Or, to {effect}, {command}start it with the setting {setting}";
    }

    /// <summary>The value of <see cref="RaftReplicationOptions.CatalogChanges"/> that accepts a new serializer of a provider.</summary>
    /// <param name="serializer">The full name of its class.</param>
    public static string PermitOfSerializer(string provider, string serializer) =>
        $"serializer/{DataNames.AsListItem(provider)}@{serializer.Split('`')[0].Split('.', '+')[^1]}";

    public static string Quote(IEnumerable<string> places) => string.Join(" and ", places.Select(place => $"'{place}'"));
}
