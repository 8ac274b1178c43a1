using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Providers.States.Leased;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each condition of read leases (SAFETY 28).</summary>
internal static class ReadLeaseBreaks
{
    public static IEnumerable<Break> All => new Break[]
    {
        new("writers do not wait", typeof(AnnouncedChange), nameof(AnnouncedChange.WaitAsync), nameof(Done)),
        new("readers ignore announcements", typeof(ReadLease), nameof(ReadLease.ReusableFor), nameof(AlsoWhileAnnounced)),
        new("clocks may not drift", typeof(ReadLease), nameof(ReadLease.ReusableFor), nameof(WholeLease)),
        new("a copy counts from the answer", typeof(LeasedState), "CopyOf", nameof(BeginNow)),
        new("a removed announcement counts", typeof(ReadLease), nameof(ReadLease.Admits), nameof(AdmitAnyTicket)),
        new("a lease counts that is not stored", typeof(LeasedState), "LeaseIn", nameof(InventLease)),
        new("loads need no announcement", typeof(OpenedTables), $"set_{nameof(OpenedTables.IsOfMove)}", nameof(ForAnyLoad)),
        new("leases do not move", typeof(DataRange), nameof(DataRange.TablesOf), nameof(WithoutLeases)),
        new("a new leader knows no lease", typeof(DataRange), nameof(DataRange.FieldsAfter), nameof(NoClasses)),
        new("a lease ends at once", typeof(ReadLeaseTable), "AnnounceOrDelete", nameof(DeleteAtOnce),
            $"{nameof(ReadLeases)}.{nameof(ReadLeases.A_build_with_a_shorter_lease_ends_the_longer_one_without_a_stale_read)}"),
        new("abandoned announcements stay", typeof(ReadLease), nameof(ReadLease.Patience), nameof(OneDay))
        {
            Rule = LeasedWorld.Returns,
        },
        new("unused leases stay", typeof(ReadLeaseSweeper), "SweepAsync", nameof(Done)) { Rule = LeasedWorld.Ends },
    }.Select(one => one with
    {
        Name = $"read lease: {one.Name}",
        World = one.World == "groups" ? "leased" : one.World,
        Rule = one.Rule ?? PermitHistory.Linearizable,
    });

    private static bool AlsoWhileAnnounced(ReadLease __instance, out TimeSpan __result) =>
        Return(__instance.Length / 1.2, out __result);

    private static bool WholeLease(ReadLease __instance, out TimeSpan __result) =>
        Return(__instance.Open.IsEmpty ? __instance.Length : default, out __result);

    private static void BeginNow(TimeProvider ____clock, out long began) => began = ____clock.GetTimestamp();

    private static bool AdmitAnyTicket(ChangeTicket? waited, out bool __result) => Return(waited is not null, out __result);

    private static bool InventLease(ReadOnlyMemory<byte> record, ref ReadLease? __result) =>
        !record.IsEmpty || Return(new(PermitGrain.Short, 0), out __result);

    private static void ForAnyLoad(out bool value) => value = true;

    private static bool WithoutLeases(string provider, ref IReadOnlyList<string> __result) =>
        DataNames.KindOf(provider) != DataNames.States || Return(["states", "collections"], out __result);

    private static bool NoClasses(IStateReader table, ref IEnumerable<byte[]> __result) =>
        table is not TableTransaction || Return([], out __result);

    private static bool DeleteAtOnce(byte[] key, IStateTransaction leases, out CommandOutcome __result)
    {
        leases.Delete(key);
        return Return(CommandOutcome.Ok(), out __result);
    }

    private static bool OneDay(out TimeSpan __result) => Return(TimeSpan.FromDays(1), out __result);
}
