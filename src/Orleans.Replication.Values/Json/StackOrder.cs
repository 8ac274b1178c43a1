using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.Serialization;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Writes a stack from its bottom to its top. Each reader pushes the items in the order of the record, so a stack needs no mark.
/// </summary>
internal abstract class StackOrder : JsonConverter
{
    // Instructions of ECMA-335, partition III, and the tables of their tokens.
    private const byte Call = 0x28, CallVirtual = 0x6F, New = 0x73, MemberTable = 0x0A, GenericMethodTable = 0x2B;

    /// <summary>True until the serializer has asked about the reversed copy, which it must write itself.</summary>
    [ThreadStatic]
    private static bool _isCopyNext;

    public override bool CanRead => false;

    public override bool CanWrite
    {
        get
        {
            var isCopy = _isCopyNext;
            _isCopyNext = false;
            return !isCopy;
        }
    }

    /// <returns>Null if the type is not a stack of .NET.</returns>
    public static StackOrder? For(Type type) => IsStack(type)
        ? (StackOrder?)Activator.CreateInstance(typeof(Of<>).MakeGenericType(type.GenericTypeArguments))
        : null;

    public static bool IsStack(Type type) => type.IsGenericType && type.GetGenericTypeDefinition() is var open
        && (open == typeof(Stack<>) || open == typeof(ConcurrentStack<>) || open == typeof(ImmutableStack<>)
            || open == typeof(IImmutableStack<>));

    /// <summary>Takes a member away from the converter, if its class reverses the stack, or if its declaration decides its form.</summary>
    public static void Review(JsonMember member, JsonProbe probe)
    {
        var property = member.Property;
        if (For(member.Type) is not { } order || (property.Converter ?? probe.FindConverter(member.Type)) is not null)
            return;
        var isReversedByClass = CodeOfReads(member).Any(Reverses);
        var dependsOnDeclaration = property.ItemConverter is not null || !probe.Given.TypeNameHandling.HasFlag(TypeNameHandling.Arrays)
            || (property.TypeNameHandling ?? property.ItemTypeNameHandling) is not null;
        if (isReversedByClass || dependsOnDeclaration)
            property.Converter = new Absent();
        if (dependsOnDeclaration && !isReversedByClass)
            property.ValueProvider = new Reversing(property.ValueProvider!, order);
    }

    public override bool CanConvert(Type objectType) => true;

    public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer)
    {
        var copy = Reverse(value);
        _isCopyNext = true;
        try
        {
            serializer.Serialize(writer, copy, typeof(object));
        }
        finally
        {
            _isCopyNext = false;
        }
    }

    public override object ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer) =>
        throw new NotSupportedException();

    protected abstract object? Reverse(object? stack);

    private static IEnumerable<MethodBase> CodeOfReads(JsonMember member)
    {
        if (member.Declared is PropertyInfo { SetMethod: { } setter })
            yield return setter;
        foreach (var constructor in member.IsParameter ? member.Owner.CreatedType.GetConstructors(ReflectionExtensions.Own) : [])
            yield return constructor;
        for (var type = member.Owner.CreatedType; type is not null; type = type.BaseType)
        {
            foreach (var method in type.GetMethods(ReflectionExtensions.Own).Where(one => one.IsDefined(typeof(OnDeserializedAttribute))))
                yield return method;
        }
    }

    /// <summary>Finds the usual repair of Orleans' order, such as <c>Undo = new(Undo)</c>. It would spoil the right order.</summary>
    private static bool Reverses(MethodBase method)
    {
        var code = method.GetMethodBody()?.GetILAsByteArray() ?? [];
        for (var at = 0; at < code.Length; at++)
        {
            if (code.AsSpan(at) is not [Call or CallVirtual or New, _, _, _, MemberTable or GenericMethodTable, ..])
                continue;
            var token = BinaryPrimitives.ReadInt32LittleEndian(code.AsSpan(at + 1));
            var called = JsonProbe.Try(() => method.Module.ResolveMethod(token, method.DeclaringType!.GenericTypeArguments, null));
            if (called is MethodBase found && BuildsStack(found))
                return true;
        }

        return false;
    }

    private static bool BuildsStack(MethodBase called) => called.DeclaringType == typeof(ImmutableStack)
        ? called.Name == nameof(ImmutableStack.CreateRange)
        : IsStack(called.DeclaringType!) && called.GetParameters() is [var only]
            && (called.Name == nameof(Stack<>.Push) || (called.IsConstructor && only.ParameterType != typeof(int)));

    private sealed class Of<T> : StackOrder
    {
        protected override object? Reverse(object? stack) => stack switch
        {
            ImmutableStack<T> items => ImmutableStack.CreateRange(items),
            Stack<T> items when IsStack(items.GetType()) => new Stack<T>(items),
            ConcurrentStack<T> items when IsStack(items.GetType()) => new ConcurrentStack<T>(items),
            _ => stack,
        };
    }

    private sealed class Reversing(IValueProvider member, StackOrder order) : IValueProvider
    {
        public object? GetValue(object target) => order.Reverse(member.GetValue(target));

        public void SetValue(object target, object? value) => member.SetValue(target, value);
    }

    /// <summary>Hides the converter of the type from one member.</summary>
    private sealed class Absent : StackOrder
    {
        public override bool CanWrite => false;

        protected override object? Reverse(object? stack) => stack;
    }
}
