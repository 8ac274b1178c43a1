using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>A state that this build declares.</summary>
/// <param name="Build">Has the types of all states of the build.</param>
/// <param name="Place">The name of its provider in the catalog.</param>
internal sealed record DeclaredContract(ContractSet Build, StateContract State, string Place)
{
    public StateAddress Address => State.Address;

    public long Hash { get; } = Build.HashOf(State);

    /// <inheritdoc cref="ContractSet.WholeHashOf"/>
    public long WholeHash { get; } = Build.WholeHashOf(State);

    /// <summary>The serializer of its provider, if no contract can describe what that stores; otherwise null.</summary>
    public Type? OtherSerializer { get; init; }

    /// <summary>The grain class that declares it, as the catalog lists it.</summary>
    public string GrainClass { get; init; } = "";

    public string Permit => ContractSet.PermitOf(Address, Hash);
}

/// <summary>Which states are described. The description of some states runs <see cref="JsonExtensions"/>.</summary>
internal enum DescribedStates
{
    /// <summary>The states whose description runs no code of the application.</summary>
    Plain,

    /// <summary>Also the deferred states.</summary>
    All,
}

/// <summary>The contracts of the states that a silo declares. Thread-safe.</summary>
internal interface IDeclaredContracts
{
    /// <summary>The number of declared states.</summary>
    int Count { get; }

    /// <summary>True if a grain class declares a state with this grain type and name, in any provider.</summary>
    bool HasName(StateAddress state);

    /// <summary>True if a grain class declares exactly this state.</summary>
    bool Has(StateAddress state);

    /// <summary>Returns these states. Describes each state only once, and never throws because of a class.</summary>
    IReadOnlyList<DeclaredContract> Describe(DescribedStates states, CancellationToken cancellationToken);

    /// <summary>Like <see cref="Describe"/>, for all states of one grain type.</summary>
    IReadOnlyList<DeclaredContract> DescribeGrain(string grainType, CancellationToken cancellationToken);
}

/// <summary>How the contract of a build relates to the one that the cluster has noted.</summary>
/// <param name="Break">A new break that is not accepted; null if there is none.</param>
/// <param name="Merged">The contract of the build with the retired members; null if it is current already, with its marks.</param>
internal sealed record ContractVerdict(DeclaredContract Own, CatalogContract? Noted, OpenBreak? Break, ContractSet? Merged)
{
    /// <summary>For a build that has served: the members that it reads, and that a later build had removed. Otherwise null.</summary>
    public string? Returned { get; init; }

    /// <summary>For a build that has not served: the members that it removes. Otherwise null.</summary>
    public string? Removed { get; init; }

    /// <summary>True for a build that has served, and has its break because it is older than the mark of a removed member.</summary>
    public bool IsOutdated { get; init; }
}

/// <summary>The rules for the start of a silo, as pure functions (docs/build/changing-classes.md).</summary>
internal static class ContractRules
{
    /// <summary>The number of contracts of one state that are recognized. Each needs eight bytes.</summary>
    public const int MaxServed = 1024;

    private const int MaxBreaks = 8;
    private const int MaxBreakLength = 4000;
    private const int MaxMembers = 5;

    /// <summary>A build that has served has no new break, unless it <see cref="ContractVerdict.IsOutdated"/>.</summary>
    public static bool HasServed(CatalogContract? noted, long hash) => noted?.Served.Contains(hash) == true;

    /// <summary>Also tells builds apart that differ only in their <see cref="TypeContract.IdMembers"/>, once some are noted.</summary>
    private static bool HasServedExactly(CatalogContract? noted, DeclaredContract own) =>
        HasServed(noted, own.WholeHash) || (HasServed(noted, own.Hash) && noted!.Unpack() is not { HasIdMembers: true });

    public static ContractVerdict Judge(DeclaredContract own, CatalogContract? noted, IEnumerable<string> permits)
    {
        var contract = own.Build.Only(own.State);
        var isCurrent = noted?.Current == own.Hash;
        if (noted?.Unpack(contract) is not { } former || former.States.GetValueOrDefault(own.Address) is not { } formerState)
            return new(own, noted, Break: null, isCurrent ? null : contract);
        var hasDropped = former.Types.Any(type => type.LiveMembers.Any(member => member.WasDropped));
        if (isCurrent && !hasDropped && former.HasIdMembers == contract.HasIdMembers && noted.Served.TakeLast(2).Contains(own.WholeHash))
            return new(own, noted, Break: null, former.WithMarksOf(contract));
        var hasServed = HasServedExactly(noted, own);
        var retired = new Retirements { IsRollback = hasServed };
        var found = ContractComparison.Compare(former, formerState, contract, own.State, retired);
        if (hasServed && List(found.Dropped) is { } dropped && !permits.Contains(own.Permit))
        {
            var problem = $"It reads {dropped}, which a later build has marked [Obsolete] and another one has removed. The records "
                + "that were saved since then lack that value. Return to a build that has the mark.";
            return new(own, noted, new(own.Hash, own.Permit, problem), retired.AddTo(contract)) { IsOutdated = true };
        }

        var isOpen = found.Breaks.Count > 0 && !hasServed && !permits.Contains(own.Permit);
        var text = found.Summary.Length > MaxBreakLength ? $"{found.Summary[..MaxBreakLength]}…" : found.Summary;
        return new(own, noted, isOpen ? new(own.Hash, own.Permit, text) : null, retired.AddTo(contract))
        {
            Returned = hasServed ? List(found.Returned) : null,
            Removed = hasServed ? null : List(found.Removed),
        };

        static string? List(List<string> members) => members.Count > 0 ? string.Join(", ", members.Distinct().Take(MaxMembers)) : null;
    }

    /// <summary>
    /// True if a state has the grain type and the name of the former one, as when a state becomes a collection. Also true if it
    /// stores the former type, maybe with classes that were renamed in a way that keeps their records.
    /// </summary>
    public static bool IsSuccessor(ContractSet formerSet, StateContract former, DeclaredContract own)
    {
        var before = former.Type.Parts.ToList();
        var now = own.State.Type.Parts.ToList();
        return former.Address.CatalogName == own.Address.CatalogName || former.Type.Text == own.State.Type.Text
            || (before.Count == now.Count && before.Count > 0 && before.Zip(now).All(pair => IsSame(pair.First, pair.Second)));

        bool IsSame(StoredType stored, StoredType read) =>
            formerSet.Find(former.Format, stored) is { } formerClass && own.Build.Find(own.State.Format, read) is { } successor
                ? successor.IsKnownAs(formerClass.Name)
                : stored.Name == read.Name && stored.Arguments.Length == read.Arguments.Length;
    }

    /// <summary>The break of a new state that has the class or the name of a vanished one.</summary>
    public static string DescribeRename(StateAddress former) =>
        $"It looks like {former} with a new name, provider or kind, and its grains would start empty. Keep the provider, the kind, "
        + $"the state name \"{former.StateName}\", and the grain type, for example with [GrainType(\"{former.GrainType}\")].";

    /// <summary>Describes each provider whose states no contract can check.</summary>
    public static IEnumerable<string> FindUnchecked(IEnumerable<DeclaredContract> states) =>
        from own in states.Where(own => own.OtherSerializer is not null).DistinctBy(own => own.Place)
        select $"The provider '{own.Place}' has the serializer {own.OtherSerializer!.Name}, which no contract can describe. So an "
            + "edit that loses its stored values is not found. Contracts cover Orleans' three serializers.";

    /// <summary>Describes each member that can never be stored. That is no error, because the member may always be null.</summary>
    public static IEnumerable<string> FindObstacles(IEnumerable<DeclaredContract> states) => states
        .SelectMany(own => own.Build.TypesIn(own.State.Format, own.State.Type)).SelectMany(type => type.Obstacles)
        .Concat(from own in states where own.State.Obstacle is not null select $"The value of {own.Address} {own.State.Obstacle}").Distinct()
        .Select(obstacle => $"{obstacle} Each write with such a value is refused.");

    /// <summary>For a state without records: nothing can be misread, and no former member needs to be remembered.</summary>
    public static ContractVerdict WithoutRecords(ContractVerdict verdict) => verdict with
    {
        Noted = verdict.Noted is null ? null : verdict.Noted with { Breaks = [] },
        Break = null,
        IsOutdated = false,
        Merged = verdict.Own.Build.Only(verdict.Own.State),
    };

    /// <summary>Returns what the cluster notes when the build serves.</summary>
    /// <param name="maxPackedBytes">A larger contract is noted only by its hash. The next build is then not compared.</param>
    public static CatalogContract Next(ContractVerdict verdict, IEnumerable<string> permits, int maxPackedBytes)
    {
        var (own, noted, _, merged) = verdict;

        // A safe edit does not repair the records that its predecessor misreads.
        var inherited = HasServed(noted, own.Hash) || permits.Contains(own.Permit) ? null : noted?.Break;
        var added = verdict.Break ?? (inherited is null ? null : inherited with { Build = own.Hash });
        var breaks = (noted?.Breaks ?? []).Concat(added is null ? [] : [added]).Where(open => !permits.Contains(open.Permit));
        long[] hashes = [own.WholeHash, own.Hash];
        var served = (noted?.Served ?? []).Except(hashes).Concat(hashes.Distinct());
        var packed = merged is null ? noted!.Packed : CatalogContract.Pack(merged);
        var fits = merged is null || packed.Length <= maxPackedBytes;
        return new([.. served.TakeLast(MaxServed)], [.. breaks.TakeLast(MaxBreaks)], fits ? packed : default);
    }

    /// <summary>Names the state, what would happen to its records, and how to accept that.</summary>
    /// <param name="index">The position of the permit in the setting.</param>
    public static string Describe(StateAddress state, OpenBreak open, int index = 0) =>
        $"This build would misread {state}. {open.Text} If the change is deliberate, accept it with the setting "
        + DataNames.SettingOf(open.Permit, index);
}
