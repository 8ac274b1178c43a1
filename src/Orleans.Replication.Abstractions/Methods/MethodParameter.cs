using System.Reflection;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Methods;

/// <summary>
/// A parameter of an operation. The caller packs a value into an <see cref="Argument"/>, and the leader unpacks it.
/// </summary>
internal sealed class MethodParameter
{
    /// <summary>The type without <see cref="Nullable{T}"/>, as a boxed value has it.</summary>
    private readonly Type _boxed;

    private readonly Type? _collection;

    public MethodParameter(ParameterInfo parameter)
    {
        (Position, Name, IsOptional) = (parameter.Position, parameter.Name!, parameter.HasDefaultValue);
        Type = parameter.ParameterType.IsByRef ? parameter.ParameterType.GetElementType()! : parameter.ParameterType;
        _boxed = Nullable.GetUnderlyingType(Type) ?? Type;
        if (Type.IsInterface && Type.Namespace == typeof(IList<>).Namespace)
            _collection = typeof(CollectionArgument<>).MakeGenericType(Type);

        // Reflection reports 'default' of a struct as null, and the default of a nullable enum as a number.
        Default = !IsOptional ? null
            : parameter.DefaultValue is not { } value ? (AllowsNull ? null : RuntimeHelpers.GetUninitializedObject(Type))
            : _boxed.IsEnum ? Enum.ToObject(_boxed, value)
            : value;
    }

    public int Position { get; }

    public string Name { get; }

    public Type Type { get; }

    public bool IsOptional { get; }

    public object? Default { get; }

    public bool IsContext => Type == typeof(OperationContext);

    private bool AllowsNull => !Type.IsValueType || Type != _boxed;

    public Argument Pack(object? value) => new(
        Name,
        value is null ? null
            : _boxed.IsEnum ? new EnumArgument(value.ToString()!)
            : _collection is not null ? Activator.CreateInstance(_collection, [value])
            : value,
        IsDefault: IsOptional && Equals(value, Default));

    /// <summary>Returns false if the argument has another type.</summary>
    public bool TryUnpack(Argument argument, out object? value)
    {
        value = argument.Value is ICollectionArgument collection ? collection.Items : argument.Value;
        return value switch
        {
            null => AllowsNull,
            EnumArgument member => _boxed.IsEnum && Enum.TryParse(_boxed, member.Name, out value),
            _ => _boxed.IsInstanceOfType(value),
        };
    }
}

/// <param name="IsDefault">True if the value is the parameter's default. A leader without the parameter ignores it.</param>
[GenerateSerializer, Alias("Orleans.Replication.Argument")]
internal readonly record struct Argument(
    [property: Id(0)] string Name, [property: Id(1)] object? Value, [property: Id(2)] bool IsDefault);

/// <summary>A value of an enum, by its name. Orleans would send a number, which fits every enum and every integer.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.EnumArgument")]
internal sealed record EnumArgument([property: Id(0)] string Name);

internal interface ICollectionArgument
{
    object Items { get; }
}

/// <summary>
/// Keeps the declared type, such as <c>IReadOnlyList&lt;int&gt;</c>. Without it, Orleans cannot serialize the classes that
/// the compiler creates for collection expressions.
/// </summary>
[GenerateSerializer, Alias("Orleans.Replication.CollectionArgument`1")]
internal sealed record CollectionArgument<T>([property: Id(0)] T Value) : ICollectionArgument
{
    public object Items => Value!;
}
