using System.Runtime.Serialization;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// Reads a batch for a subscriber whose process lacks some of its classes. If the subscriber may want such an event, it
/// refuses the whole batch, until the agent has waited for that class and allows to leave it out. Thread-safe.
/// </summary>
internal sealed class UnknownEvents(Serializer serializer)
{
    /// <summary>The key in <see cref="Exception.Data"/>. Agents of earlier releases would not know an own exception.</summary>
    private const string Key = "Orleans.Replication.UnknownClasses";

    /// <summary>Returns the position and the classes for which a subscriber has refused; null for any other error.</summary>
    public static (long Position, string[] Classes)? RefusalIn(Exception? error) =>
        error is null ? null : error.Data[Key] as (long, string[])? ?? RefusalIn(error.InnerException);

    /// <summary>Returns the readable events from an index on, with their indexes.</summary>
    /// <param name="givenUp">The classes whose events the agent allows to leave out.</param>
    /// <exception cref="SerializationException">The subscriber may want an event with another unknown class.</exception>
    public IEnumerable<(int Index, object? Event)> Read(byte[] bytes, long position, int first, Type wanted, string[] givenUp)
    {
        var (list, readable, awaited) = (new EventList(bytes, serializer), new List<int>(), new HashSet<string>());
        for (var index = first; index < list.Count; index++)
        {
            if (IsUnwanted(list.ClassOf(index), wanted))
                continue;
            if (FindUnknown(list, index) is { } unknown)
                awaited.UnionWith(unknown.Except(givenUp));
            else
                readable.Add(index);
        }

        return awaited.Count == 0
            ? readable.Zip(list.Read(readable, new HashSet<string>()))
            : throw new SerializationException(
                $"A subscriber of {wanted} cannot read an event, because its process lacks the class "
                + $"'{string.Join("', '", awaited)}'. Deploy a build with that class, or give its successor the same [Alias].")
            {
                Data = { [Key] = (position, awaited.ToArray()) },
            };
    }

    /// <returns>Null if the event is readable. An unknown class does no harm in a member that this build ignores.</returns>
    private static HashSet<string>? FindUnknown(EventList list, int index)
    {
        if (list.ClassOf(index) is (null, var name))
            return [name];
        HashSet<string> unknown = [];
        try
        {
            list.Read([index], unknown);
            return null;
        }
        catch (Exception error) when (unknown.Count > 0 && error is not OutOfMemoryException)
        {
            return unknown;
        }
        catch (TypeLoadException error)
        {
            // A serializer such as that for JSON has the name of the class within its own bytes.
            return [error.Message];
        }
    }

    /// <summary>
    /// True for a type that no unknown class can be, such as a number or a text. For any type of the application, even a sealed
    /// one, the unknown class may be its former name.
    /// </summary>
    private static bool IsPlain(Type type) => type.IsArray
        ? IsPlain(type.GetElementType()!)
        : type.IsSealed && type.Assembly == typeof(string).Assembly && Array.TrueForAll(type.GenericTypeArguments, IsPlain);

    /// <remarks>Other serializers name their codec in place of the class.</remarks>
    private static bool IsUnwanted((Type? Type, string Name)? found, Type wanted) => found switch
    {
        ({ } type, _) => type.IsDefined(typeof(GenerateSerializerAttribute), inherit: false) && !type.IsAssignableTo(wanted),
        null => false,
        _ => IsPlain(wanted),
    };
}
