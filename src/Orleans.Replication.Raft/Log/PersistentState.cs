using System.Reflection;
using System.Reflection.Emit;
using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;

namespace Orleans.Replication.Raft.Log;

/// <summary>
/// Creates implementations of <see cref="IPersistentState"/> at run time. The interface is public, but one of its members has an internal setter, so C# allows no implementation
/// outside of DotNext. The runtime does allow it: this class derives a type that names the interface and inherits all members. This can be removed when DotNext makes <see
/// cref="IPersistentState.ConfigurationStorage"/> public.
/// </summary>
internal static class PersistentState
{
    /// <summary>The assembly name of the derived classes, as used in <c>InternalsVisibleTo</c>.</summary>
    public const string AssemblyName = "Orleans.Replication.Raft.Derived";

    private static readonly ModuleBuilder Module = AssemblyBuilder.DefineDynamicAssembly(new AssemblyName(AssemblyName), AssemblyBuilderAccess.Run).DefineDynamicModule(AssemblyName);

    /// <summary>Derives a type from an abstract class. The class must have all members of the interface, and one constructor with two parameters.</summary>
    /// <returns>A function that creates instances. Each instance implements <see cref="IPersistentState"/>.</returns>
    public static Func<TFirst, TSecond, TClass> Implement<TClass, TFirst, TSecond>()
        where TClass : class
    {
        var derived = Module.DefineType(typeof(TClass).Name + "State", TypeAttributes.Sealed | TypeAttributes.Public, typeof(TClass), [typeof(IPersistentState)]);
        var constructor = derived.DefineConstructor(MethodAttributes.Public, CallingConventions.Standard, [typeof(TFirst), typeof(TSecond)]).GetILGenerator();
        constructor.Emit(OpCodes.Ldarg_0);
        constructor.Emit(OpCodes.Ldarg_1);
        constructor.Emit(OpCodes.Ldarg_2);
        constructor.Emit(OpCodes.Call, typeof(TClass).GetConstructor(BindingFlags.Instance | BindingFlags.NonPublic | BindingFlags.Public, [typeof(TFirst), typeof(TSecond)])!);
        constructor.Emit(OpCodes.Ret);
        var type = derived.CreateType();
        return (first, second) => (TClass)Activator.CreateInstance(type, first, second)!;
    }
}

/// <summary>A log entry that was received from the leader, or that will be added to the leader's log.</summary>
internal readonly struct ReceivedEntry(long term, ReadOnlyMemory<byte> payload) : IRaftLogEntry
{
    public long Term => term;

    public ReadOnlyMemory<byte> Payload => payload;

    bool DotNext.IO.Log.ILogEntry.IsSnapshot => false;

    long? IDataTransferObject.Length => payload.Length;

    bool IDataTransferObject.IsReusable => true;

    bool IDataTransferObject.TryGetMemory(out ReadOnlyMemory<byte> memory)
    {
        memory = payload;
        return true;
    }

    ValueTask IDataTransferObject.WriteToAsync<TWriter>(TWriter writer, CancellationToken token) => writer.Invoke(payload, token);
}

/// <summary>The entries of a heartbeat, in the form that the engine needs.</summary>
internal sealed class NoEntries : ILogEntryProducer<ReceivedEntry>
{
    public long RemainingCount => 0;

    public ReceivedEntry Current => default;

    public ValueTask<bool> MoveNextAsync() => new(false);

    public ValueTask DisposeAsync() => default;
}

/// <summary>Instructs the log to replace its first entries by a snapshot. The snapshot's files must be on this member already.</summary>
internal sealed class InstalledSnapshot(long term) : IRaftLogEntry
{
    public long Term => term;

    bool DotNext.IO.Log.ILogEntry.IsSnapshot => true;

    long? IDataTransferObject.Length => null;

    bool IDataTransferObject.IsReusable => true;

    ValueTask IDataTransferObject.WriteToAsync<TWriter>(TWriter writer, CancellationToken token) =>
        throw new InvalidOperationException("A snapshot is sent as files.");
}
