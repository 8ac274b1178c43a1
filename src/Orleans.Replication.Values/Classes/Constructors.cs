using System.Buffers.Binary;
using System.Reflection;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>Reads the code of a constructor without running it.</summary>
internal static class Constructors
{
    // Instructions of ECMA-335, partition III.
    private const byte Nop = 0x00, LoadThis = 0x02, LoadFirst = 0x03, LoadThird = 0x05, LoadArgument = 0x0E;
    private const byte Call = 0x28, Return = 0x2A, StoreField = 0x7D;

    /// <summary>True if a constructor only stores each parameter in the automatic property of its name, as that of a record does.</summary>
    public static bool OnlyAssign(ConstructorInfo constructor)
    {
        var parameters = constructor.GetParameters();
        return FindAssignments(constructor) is { } fields && fields.Count == parameters.Length && Array.TrueForAll(parameters, parameter =>
            fields[parameter.Position] is var field && field.FieldType == parameter.ParameterType
            && field.Name.Equals($"<{parameter.Name}>k__BackingField", StringComparison.OrdinalIgnoreCase));
    }

    /// <returns>The field for the position of each parameter; null if the constructor does anything else.</returns>
    private static Dictionary<int, FieldInfo>? FindAssignments(ConstructorInfo constructor)
    {
        Dictionary<int, FieldInfo> fields = [];
        ReadOnlySpan<byte> code = constructor.GetMethodBody()?.GetILAsByteArray();
        while (true)
        {
            (int Position, int Length) load;
            switch (code = code.TrimStart(Nop))
            {
                case [Return]:
                    return fields;
                case [LoadThis, Call, _, _, _, _, ..] when Resolve(code[2..]) is ConstructorInfo { DeclaringType.BaseType: null }:
                    code = code[(2 + sizeof(int))..];
                    continue;
                case [LoadThis, >= LoadFirst and <= LoadThird and var instruction, StoreField, ..]:
                    load = (instruction - LoadFirst, 3);
                    break;
                case [LoadThis, LoadArgument, var number, StoreField, ..]:
                    load = (number - 1, 4);
                    break;
                default:
                    return null;
            }

            if (Resolve(code[load.Length..]) is not FieldInfo field || !fields.TryAdd(load.Position, field))
                return null;
            code = code[(load.Length + sizeof(int))..];
        }

        MemberInfo? Resolve(ReadOnlySpan<byte> token) => constructor.Module.ResolveMember(
            BinaryPrimitives.ReadInt32LittleEndian(token), constructor.DeclaringType!.GenericTypeArguments, genericMethodArguments: null);
    }
}
