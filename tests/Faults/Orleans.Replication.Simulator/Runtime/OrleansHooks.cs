using System.Collections.Concurrent;
using System.Net;
using System.Reflection;
using HarmonyLib;
using Orleans.Replication.Hosting;
using Orleans.Replication.Placement;
using Orleans.Replication.TestProcesses;

namespace Orleans.Replication.Simulator;

/// <summary>Everything that reaches into Orleans. None of it changes what a silo does.</summary>
internal static class OrleansHooks
{
    private static readonly List<MemberInfo> KeptMembers = [];

    /// <summary>
    /// Exceptions have no stack trace while this returns true. Orleans sends them to other silos, and their length
    /// depends on what the compiler has inlined so far.
    /// </summary>
    public static Func<bool>? HidesStacks { get; set; }

    public static void Install()
    {
        var harmony = new Harmony("orleans");
        harmony.Patch(AccessTools.PropertyGetter(typeof(Exception), nameof(Exception.StackTrace)), new HarmonyMethod(ShowsStacks));

        // The watchdog has threads of its own, and only writes to the log.
        harmony.Patch(AccessTools.Method(Find("Runtime.Watchdog", "Runtime"), "Start"), new HarmonyMethod(Skip));

        // All time limits of transactions share one static timer. It would end with the first process that uses it,
        // and a transaction manager would then wait for ever.
        harmony.Patch(AccessTools.Method(Find("Timers.Internal.TimerManager", "Core"), "Delay"), new HarmonyMethod(DelayInProcess));

        // These go through a dictionary in the order of the hash codes of objects, which differ between runs.
        foreach (var type in (string[])["Runtime.Messaging.ConnectionListener", "Runtime.ActivationWorkingSet"])
        {
            var constructor = AccessTools.GetDeclaredConstructors(Find(type, "Runtime"), searchForStatic: false).Single();
            harmony.Patch(constructor, postfix: new HarmonyMethod(KeepOrder));
        }

        // Silo addresses are interned, also across seeds. A message is shorter if two of them share their IP address object.
        harmony.Patch(AccessTools.Constructor(typeof(SiloAddress), [typeof(IPEndPoint), typeof(int)]), new HarmonyMethod(Unshare));

        // A silo's manifest has names of types, and is shorter if equal names are one object. The runtime may collect such a
        // name and create it again, unless a member of the type is alive.
        Type[] anchors =
            [typeof(PlacementStrategy), typeof(Silo), typeof(StatePlacement), typeof(ReplicationHost), typeof(OrleansHooks)];
        KeptMembers.AddRange(anchors.SelectMany(anchor => anchor.Assembly.GetTypes())
            .Where(type => type.IsAssignableTo(typeof(PlacementStrategy)) || type.IsAssignableTo(typeof(IAddressable)))
            .SelectMany(type => type.GetMembers()));

        ForcedCollection.Remove();
    }

    /// <summary>Resets the static counters and caches that would carry one seed into the next.</summary>
    public static void Reset()
    {
        AccessTools.Field(typeof(SiloAddress), "LastGeneration").SetValue(null, 0L);
        AccessTools.Field(Find("Runtime.MessageFactory", "Core"), "_nextId").SetValue(null, 0UL);

        // Two silos that dial each other at the same time have two connections. This counter chooses one for each message.
        AccessTools.Field(Find("Runtime.Messaging.ConnectionManager", "Core"), "nextConnection").SetValue(null, 0U);

        // This cache interns the types and keys of grains. A message is shorter if two equal ones are the same array.
        var ids = AccessTools.Field(Find("Runtime.Messaging.CachingIdSpanCodec", "Core"), "SharedCache").GetValue(null)!;
        AccessTools.Method(ids.GetType(), "Clear").Invoke(ids, null);
    }

    private static Type Find(string type, string assembly) =>
        Type.GetType($"Orleans.{type}, Orleans.{assembly}", throwOnError: true)!;

    private static bool ShowsStacks() => HidesStacks?.Invoke() != true;

    private static bool DelayInProcess(TimeSpan timeSpan, ref Task<bool> __result, CancellationToken cancellationToken)
    {
        __result = DelayAsync();
        return false;

        async Task<bool> DelayAsync()
        {
            // Orleans' timer ticks every 50 ms.
            var delay = Task.Delay(Ms(Math.Max(0, timeSpan.TotalMilliseconds) + 50), cancellationToken);
            await delay.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return !delay.IsCanceled;
        }
    }

    private static void KeepOrder(object __instance, MethodBase __originalMethod)
    {
        var field = AccessTools.GetDeclaredFields(__originalMethod.DeclaringType)
            .Single(one => one.FieldType.Name == typeof(ConcurrentDictionary<,>).Name);
        field.SetValue(__instance, Activator.CreateInstance(field.FieldType, EqualityComparer<object>.Create(ReferenceEquals, _ => 0)));
    }

    private static void Unshare(ref IPEndPoint __0) => __0 = new(new IPAddress(__0.Address.GetAddressBytes()), __0.Port);

    private static bool Skip() => false;
}
