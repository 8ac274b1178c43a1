namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Classes that a build has read wrongly. Each set starts with them, because a small set would miss them.</summary>
internal static class KnownFaults
{
    public static readonly StateClass[] All =
    [
        Of("immutable dictionary", Setter.Public) with { Settings = Settings.WithoutIds },
        Of("callback ranks", Setter.Public),
        Of("bounded list", Setter.Public),
        Of("dictionary with comparer", Setter.Private, Constructor.Parameters),
        Of("converter without null", Setter.Init, Constructor.Record),
        Of("former flag", Setter.Public),
        Of("constructor counts zeros", Setter.Public),
        Of("last item with private setters", Setter.Public, isBelow: true),
        Of("callback adds up", Setter.Public),
        Of("handler of a collection", Setter.Private, Constructor.Parameters),
        Of("converter upgrades", Setter.Public),
        Of("converter picks the class", Setter.Private) with { Settings = Settings.WithoutTypeNames },
        Of("converter picks the items", Setter.Private) with { Settings = Settings.WithoutTypeNames },
        Of("subclasses as items", Setter.Private),
        Of("descending set", Setter.Private, Constructor.Parameters) with { Conversion = Conversion.StepsAside },
    ];

    /// <summary>Returns a class with one member, which gets the first change of its kind.</summary>
    private static StateClass Of(string name, Setter setter, Constructor constructor = default, bool isBelow = false)
    {
        var kind = StateClass.Kinds.Single(kind => kind.Name == name);
        var member = new Member(kind, Position: 0, setter, kind.Changes[0], IsParameter: false, isBelow);
        return new(Number: 0, [member], constructor, Nesting.Root, Edit.None);
    }
}
