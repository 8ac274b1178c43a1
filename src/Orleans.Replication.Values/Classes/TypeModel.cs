using System.Collections.Concurrent;
using System.Reflection;
using System.Text.Json.Serialization;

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
    /// <summary>These grow only with the types of the program.</summary>
    private readonly ConcurrentDictionary<Type, TypeModel> _models = [];
    private readonly ConcurrentDictionary<Type, string?> _obstacles = [];

    /// <summary>False after the application has changed the settings of the serializer, as in a startup task.</summary>
    public virtual bool IsCurrent => true;

    /// <summary>Returns how a type is stored if nothing converts it. A nullable value has the model of its value.</summary>
    public TypeModel Of(Type type) =>
        _models.GetOrAdd(Nullable.GetUnderlyingType(type) ?? type, static (type, self) => self.Create(type), this);

    /// <summary>Returns what converts a type, unless a member has a conversion of its own.</summary>
    public abstract Conversion ConversionOf(Type type);

    /// <summary>Says why no value of a type can be stored, and what helps. The text follows the name of a member.</summary>
    /// <returns>Null if no such reason is known.</returns>
    public string? FindObstacle(Type type) => _obstacles.GetOrAdd(
        Nullable.GetUnderlyingType(type) ?? type, static (type, self) => self.IsPlain(type) ? self.CreateObstacle(type) : null, this);

    /// <summary>Like <see cref="FindObstacle"/>, also for the items of a collection.</summary>
    public string? FindObstacleIn(Type type, Predicate<Type>? isSkipped = null) => isSkipped?.Invoke(type) == true ? null : FindObstacle(type)
        ?? (type.IsOfRuntime && IsPlain(type) ? type.Parts.Select(one => FindObstacleIn(one, isSkipped)).OfType<string>().FirstOrDefault() : null);

    /// <summary>Returns the name that is stored for a value of an enum, if that is not the declared one.</summary>
    public virtual string? StoredNameOf(FieldInfo value) => null;

    /// <summary>Returns the class that a record names with <c>$type</c>; null if there is none.</summary>
    public virtual Type? FindNamed(string name) => null;

    protected abstract TypeModel Create(Type type);

    /// <summary>Is only asked for a type without a converter.</summary>
    protected virtual string? CreateObstacle(Type type) => null;

    /// <summary>False for a converted type, and for one that the serializer refuses with an error of its own.</summary>
    private bool IsPlain(Type type)
    {
        try
        {
            // A builder may prepare the class before it looks for a converter.
            return Of(type) is not null && ConversionOf(type) == Conversion.None;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return false;
        }
    }
}

/// <summary>How one serializer stores one type.</summary>
internal closed class TypeModel(Type type)
{
    public Type Type => type;

    /// <summary>True if the serializer calls methods of the application before or after it writes or reads an object.</summary>
    public bool HasCallbacks { get; init; }

    /// <summary>What converts each item or member that has no conversion of its own.</summary>
    public Conversion InnerConversion { get; init; }

    /// <summary>The only subclasses that a place of this type can hold; null if a record may name any subclass.</summary>
    public Subclass[]? Subclasses { get; init; }

    /// <summary>The member of a record that has the <see cref="Subclass.Name"/>; null if records have no such names.</summary>
    public string? Discriminator { get; init; }

    /// <summary>The names that the records of base classes have for this class, each as <c>discriminator=name</c>.</summary>
    public string[] StoredNames { get; init; } = [];
}

/// <param name="Name">The name by which records select the subclass; null if they have none.</param>
internal sealed record Subclass(Type Type, string? Name);

/// <summary>A number, a text, a time or an id.</summary>
internal sealed class ScalarModel(ScalarType scalar) : TypeModel(scalar.Type)
{
    public ScalarType Scalar => scalar;
}

/// <summary>An interface, for example. Only the types of its values are stored.</summary>
internal sealed class AbstractModel(Type type) : TypeModel(type);

/// <summary>A union that is stored as its case, without a name. Other serializers store a union as a class with one member.</summary>
/// <param name="classifier">Finds the case of a stored value; null if its first token does that.</param>
internal sealed class InlineUnionModel(Type type, Type[] cases, JsonTypeClassifier? classifier) : TypeModel(type)
{
    public Type[] Cases => cases;

    public JsonTypeClassifier? Classifier => classifier;
}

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
