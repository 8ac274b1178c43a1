using System.Collections.Concurrent;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>What writes and reads a value in place of the serializer's usual code. Less is known of each than of the one before.</summary>
internal enum Conversion
{
    None,

    /// <summary>A converter that belongs to the serializer, as that for <c>GrainId</c>. Its form never changes.</summary>
    Fixed,

    /// <summary>An enum is stored by the names of its values.</summary>
    Names,

    /// <summary>The form is unknown, but each value comes back.</summary>
    Lossless,

    /// <summary>Code of the application, or of another library, decides what is stored and what is read.</summary>
    Custom,
}

/// <summary>Builds the models of types for one serializer (docs/internals/class-model.md). Thread-safe.</summary>
/// <remarks>It runs no constructor and no getter of a stored class.</remarks>
internal abstract class TypeModels
{
    /// <summary>It grows only with the types of the program.</summary>
    private readonly ConcurrentDictionary<Type, TypeModel> _models = [];

    /// <summary>Returns how a type is stored if nothing converts it. A nullable value has the model of its value.</summary>
    public TypeModel Of(Type type) =>
        _models.GetOrAdd(Nullable.GetUnderlyingType(type) ?? type, static (type, self) => self.Create(type), this);

    /// <summary>Returns what converts a type, unless a member has a conversion of its own.</summary>
    public abstract Conversion ConversionOf(Type type);

    protected abstract TypeModel Create(Type type);
}

/// <summary>How one serializer stores one type.</summary>
internal closed class TypeModel(Type type)
{
    public Type Type => type;

    /// <summary>True if the serializer calls methods of the application before or after it writes or reads an object.</summary>
    public bool HasCallbacks { get; init; }

    /// <summary>What converts each item or member that has no conversion of its own.</summary>
    public Conversion InnerConversion { get; init; }
}

/// <summary>A number, a text, a time or an id.</summary>
internal sealed class ScalarModel(ScalarType scalar) : TypeModel(scalar.Type)
{
    public ScalarType Scalar => scalar;
}

/// <summary>An interface, for example. Only the types of its values are stored.</summary>
internal sealed class AbstractModel(Type type) : TypeModel(type);

/// <summary>A type whose form is unknown.</summary>
internal sealed class OpaqueModel(Type type) : TypeModel(type);

/// <param name="item">The type of the items, or of the values of a dictionary; null if the collection is not generic.</param>
internal sealed class CollectionModel(Type type, Type? item) : TypeModel(type)
{
    public Type? Item => item;

    /// <summary>True for a dictionary whose keys are stored as the names of members.</summary>
    public bool HasTextKeys { get; init; }

    public Type? Key { get; init; }
}
