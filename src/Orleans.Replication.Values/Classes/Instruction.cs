using System.Buffers.Binary;
using System.Reflection;
using System.Reflection.Emit;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>An instruction of ECMA-335, partition III.</summary>
internal readonly record struct Instruction(OpCode Code, ReadOnlyMemory<byte> Operand)
{
    private static readonly Dictionary<short, OpCode> Codes = typeof(OpCodes).GetFields()
        .Select(field => (OpCode)field.GetValue(null)!).ToDictionary(code => code.Value);

    public string Name => Code.Name!;

    public bool IsCall => Code == OpCodes.Call || Code == OpCodes.Callvirt;

    /// <summary>The position of the parameter that it loads, from 1; null for another instruction.</summary>
    public int? Argument => Name switch
    {
        "ldarg.1" or "ldarg.2" or "ldarg.3" => Name[^1] - '0',
        "ldarg.s" or "ldarga.s" => Operand.Span[0],
        "ldarg" or "ldarga" => BinaryPrimitives.ReadUInt16LittleEndian(Operand.Span),
        _ => null,
    };

    public static IEnumerable<Instruction> Read(MethodBase method)
    {
        var code = method.GetMethodBody()?.GetILAsByteArray() ?? [];
        for (var at = 0; at < code.Length;)
        {
            var next = Codes[code[at] == 0xFE ? BinaryPrimitives.ReadInt16BigEndian(code.AsSpan(at)) : code[at]];
            at += next.Size;
            var length = next.OperandType switch
            {
                OperandType.InlineNone => 0,
                OperandType.ShortInlineBrTarget or OperandType.ShortInlineI or OperandType.ShortInlineVar => 1,
                OperandType.InlineVar => 2,
                OperandType.InlineI8 or OperandType.InlineR => 8,
                OperandType.InlineSwitch => 4 + (4 * BinaryPrimitives.ReadInt32LittleEndian(code.AsSpan(at))),
                _ => 4,
            };
            yield return new(next, code.AsMemory(at, length));
            at += length;
        }
    }
}
