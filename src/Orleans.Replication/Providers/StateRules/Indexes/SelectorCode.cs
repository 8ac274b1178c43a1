using System.Buffers.Binary;
using System.Diagnostics;
using System.IO.Hashing;
using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// A fingerprint of a selector's own code, with its lambdas and local functions. Tokens and generated names are left out, so an
/// edit elsewhere in the program does not change it. Each group stores the fingerprint of the selector that derives its entries.
/// </summary>
/// <param name="Mode">How the code was compiled. Only fingerprints of one mode can be compared.</param>
internal readonly record struct SelectorCode(SelectorCode.Compilation Mode, long Hash)
{
    /// <summary>The cluster version from which groups store the fingerprints.</summary>
    public const int Since = 10;

    /// <summary>The numbers are stored.</summary>
    internal enum Compilation : byte
    {
        /// <summary>The code cannot be read, or no fingerprint is stored.</summary>
        Unknown = 0,
        Release = 1,
        Debug = 2,
    }

    public static SelectorCode Of(Delegate selector)
    {
        try
        {
            var code = FieldWriter.Key();
            Write(selector.Method, code, []);
            var isDebug = selector.Method.Module.Assembly.GetCustomAttribute<DebuggableAttribute>() is { IsJITOptimizerDisabled: true };
            return new(isDebug ? Compilation.Debug : Compilation.Release, (long)XxHash3.HashToUInt64(code.ToArray()));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // For example, the selector is a compiled expression.
            return default;
        }
    }

    /// <param name="entries">The table of the indexes.</param>
    public static SelectorCode Find(IStateReader entries, IndexHeader index) =>
        entries.TryGet(index.Keys.Selector, out var record) ? Decode(record.Value) : default;

    public static SelectorCode Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new((Compilation)reader.Byte(), reader.Int64());
    }

    public byte[] Encode() => FieldWriter.Record().Byte((byte)Mode).Int64(Hash).ToArray();

    /// <summary>True if it is certain that the code is not the same.</summary>
    public bool Contradicts(SelectorCode other) => Mode == other.Mode && Hash != other.Hash;

    private static void Write(MethodBase method, FieldWriter code, HashSet<MethodBase> visited)
    {
        if (!visited.Add(method))
            return;
        if (method.GetCustomAttribute<StateMachineAttribute>()?.StateMachineType is { } iterator)
            Write(iterator.GetMethod("MoveNext", BindingFlags.Instance | BindingFlags.NonPublic)!, code, visited);
        var ofType = method.DeclaringType?.GetGenericArguments();
        var ofMethod = method.IsGenericMethod ? method.GetGenericArguments() : null;
        foreach (var instruction in Instruction.Read(method))
        {
            code.Text(instruction.Name);
            var operand = instruction.Operand.Span;
            switch (instruction.Code.OperandType)
            {
                case OperandType.InlineString:
                    code.Text(method.Module.ResolveString(BinaryPrimitives.ReadInt32LittleEndian(operand)));
                    break;
                case OperandType.InlineMethod or OperandType.InlineField or OperandType.InlineType or OperandType.InlineTok:
                    var member = method.Module.ResolveMember(BinaryPrimitives.ReadInt32LittleEndian(operand), ofType, ofMethod)!;
                    if (!member.Name.Contains('<', StringComparison.Ordinal))
                        code.Text(member.Name);
                    else if (member is MethodBase generated && generated.Module == method.Module)
                        Write(generated, code, visited);
                    break;
                case not OperandType.InlineSig:
                    code.Bytes(operand);
                    break;
            }
        }
    }
}
