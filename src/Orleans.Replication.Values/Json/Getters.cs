using System.Buffers.Binary;
using System.Reflection;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Reads the code of a getter without running it. A debug build and a release build give the same result.</summary>
internal static class Getters
{
    // Instructions of ECMA-335, partition III.
    private const byte Nop = 0x00, LoadThis = 0x02, LoadField = 0x7B, StoreField = 0x7D;

    /// <summary>Returns the field that keeps the value of a getter such as <c>_items</c> or <c>_items ??= []</c>.</summary>
    /// <returns>Null if the getter computes its value.</returns>
    public static FieldInfo? FindField(JsonMember member)
    {
        var getter = (member.Declared as PropertyInfo)?.GetMethod;
        ReadOnlySpan<byte> code = getter?.GetMethodBody()?.GetILAsByteArray();
        if (code.TrimStart(Nop) is not [LoadThis, LoadField, .. { Length: > sizeof(int) } rest])
            return null;
        var token = rest[..sizeof(int)];
        ReadOnlySpan<byte> assignment = [StoreField, .. token];
        if (!member.HasOwnField && rest.IndexOf(assignment) < 0)
            return null;
        var arguments = getter!.DeclaringType!.GenericTypeArguments;
        return getter.Module.ResolveField(BinaryPrimitives.ReadInt32LittleEndian(token), arguments, null);
    }
}
