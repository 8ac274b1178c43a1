using System.Buffers.Binary;
using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// Finds the members whose initial value Orleans skips when it reads an object, because it runs no constructor of the class.
/// It reads the code of the constructors, and runs none. A debug build and a release build give the same result.
/// </summary>
internal static class SkippedInitializers
{
    /// <summary>Returns the <see cref="MemberNames.Loose"/> names of the members that start with another value than 0 or null.</summary>
    /// <param name="classes">Null to find them also in a class whose constructor runs.</param>
    public static HashSet<string> In(Type type, KnownClasses? classes)
    {
        HashSet<string> names = [];
        try
        {
            if (classes is not null && IsPrepared(type, classes))
                return names;
            foreach (var owner in type.OwnLevels)
                names.UnionWith(owner.GetConstructors(ReflectionExtensions.Own).SelectMany(InitializedBy).Select(MemberNames.Loose));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // For example, a constructor uses an assembly that is missing.
        }

        return names;
    }

    /// <summary>True if a constructor runs, or if code of the application can fill an object that was read.</summary>
    private static bool IsPrepared(Type type, KnownClasses classes)
    {
        var runsConstructor = type.GetConstructor(Type.EmptyTypes) is not null
            && (type.IsClass || type.IsDefined(typeof(UseActivatorAttribute), inherit: false));
        return runsConstructor || classes.HasActivator(type) || type.IsDefined(typeof(SerializationCallbacksAttribute), inherit: false);
    }

    /// <summary>An assignment loads <c>this</c>, computes a value, and stores it in a field or passes it to a setter.</summary>
    private static IEnumerable<string> InitializedBy(ConstructorInfo constructor)
    {
        List<Instruction>? value = null;
        foreach (var step in Instruction.Read(constructor))
        {
            if (step.Code == OpCodes.Ldarg_0)
            {
                value = [];
            }
            else if (value is not null && FindAssigned(constructor, step) is { } member)
            {
                if (IsInitialValue(constructor, value))
                    yield return member;
                value = null;
            }
            else if (step.Code != OpCodes.Nop)
            {
                value?.Add(step);
            }
        }
    }

    private static string? FindAssigned(ConstructorInfo constructor, Instruction step)
    {
        var member = step.Code == OpCodes.Stfld || step.IsCall ? Resolve(constructor, step) : null;
        return member?.DeclaringType?.IsAssignableFrom(constructor.DeclaringType) != true ? null
            : member is FieldInfo ? member.Name
            : member is MethodInfo { IsSpecialName: true } && member.Name.StartsWith("set_", StringComparison.Ordinal) ? member.Name[4..]
            : null;
    }

    /// <summary>A value that comes from the caller or from another member is no initial value. The default of a parameter is one.</summary>
    private static bool IsInitialValue(ConstructorInfo constructor, List<Instruction> value)
    {
        if (value is [{ Argument: { } position }])
            return constructor.GetParameters()[position - 1] is { HasDefaultValue: true } parameter && !IsDefault(parameter.DefaultValue);
        if (value is [] || value.Exists(step => step.Argument is not null))
            return false;
        var readsThis = value[0].Code == OpCodes.Ldfld || value[0].Code == OpCodes.Ldflda
            || (value[0].IsCall && Resolve(constructor, value[0]) is MethodInfo { IsStatic: false });
        return !readsThis && value.Exists(step => MakesValue(constructor, step));
    }

    /// <summary>False for an instruction that can be part of 0, null or <c>default</c>, or that only reads a variable.</summary>
    private static bool MakesValue(ConstructorInfo constructor, Instruction step)
    {
        // Such as Guid.Empty and decimal.Zero. A field of the application is not read, because that runs its static constructor.
        if (step.Code == OpCodes.Ldsfld && Resolve(constructor, step) is FieldInfo field && field.Module == typeof(object).Module)
            return !IsDefault(field.GetValue(null));
        if (step.Name is "ldc.i4" or "ldc.i4.s" or "ldc.i8" or "ldc.r4" or "ldc.r8")
            return step.Operand.Span.ContainsAnyExcept((byte)0);
        return step.Name is not ("ldnull" or "ldc.i4.0" or "initobj")
            && !step.Name.StartsWith("conv.", StringComparison.Ordinal) && !step.Name.StartsWith("ldloc", StringComparison.Ordinal);
    }

    private static bool IsDefault(object? value) =>
        value is null || (value.GetType().IsValueType && value.Equals(RuntimeHelpers.GetUninitializedObject(value.GetType())));

    private static MemberInfo? Resolve(ConstructorInfo constructor, Instruction step) => constructor.Module.ResolveMember(
        BinaryPrimitives.ReadInt32LittleEndian(step.Operand.Span), constructor.DeclaringType!.GenericTypeArguments, null);
}
