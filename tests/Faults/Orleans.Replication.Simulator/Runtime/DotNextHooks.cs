using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;
using HarmonyLib;
using Orleans.Replication.Raft.Adapter;

namespace Orleans.Replication.Simulator;

/// <summary>
/// DotNext queues a change of role with a weak reference to the role that has asked for it. An outdated change does
/// nothing, but takes fewer steps if that role was collected. So the role is kept, and no trace depends on the collector.
/// </summary>
internal static class DotNextHooks
{
    private static readonly ConditionalWeakTable<object, object> Roles = [];

    public static void Install()
    {
        var cluster = typeof(IRaftCluster);
        var change = cluster.Assembly.GetType($"{cluster.Namespace}.RaftState`1+StateTransitionWorkItem", throwOnError: true)!;
        var constructor = AccessTools.GetDeclaredConstructors(change.MakeGenericType(typeof(PeerMember))).Single();
        new Harmony("dotnext").Patch(constructor, new HarmonyMethod(KeepRole));
    }

    private static void KeepRole(object __instance, object __0) => Roles.Add(__instance, __0);
}
