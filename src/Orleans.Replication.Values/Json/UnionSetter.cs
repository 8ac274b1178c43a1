using System.Numerics;
using System.Reflection;
using Newtonsoft.Json.Linq;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Sets the case of a union. A record names the class of an object, but not the type of a number or a text. Such a value goes to the
/// first case that can hold it. If that is the wrong one, the check of the write refuses the value.
/// </summary>
internal sealed class UnionSetter(IValueProvider getter, FieldInfo field) : IValueProvider
{
    private readonly Type[] _cases = [.. field.DeclaringType!.UnionCases];

    public object? GetValue(object target) => getter.GetValue(target);

    public void SetValue(object target, object? value)
    {
        if (value is not null && !Array.Exists(_cases, one => one.IsInstanceOfType(value)))
        {
            value = _cases.Where(one => MayHold(one, value)).Select(one => JsonProbe.Try(() => JToken.FromObject(value).ToObject(one)))
                .FirstOrDefault(converted => converted is not null)
                ?? throw new InvalidDataException($"The union {field.DeclaringType} has no case for a stored {value.GetType()}.");
        }

        field.SetValue(target, value);
    }

    private static bool MayHold(Type @case, object value) => (value, @case.AsScalar?.Wire) switch
    {
        (_, null) => false,
        (long or BigInteger, var kind) => kind is WireKind.Signed or WireKind.Unsigned && @case != typeof(bool) && @case != typeof(char),
        (double, var kind) => kind is WireKind.Fraction,
        (_, var kind) => @case == typeof(char) || kind is not (WireKind.Signed or WireKind.Unsigned or WireKind.Fraction),
    };
}
