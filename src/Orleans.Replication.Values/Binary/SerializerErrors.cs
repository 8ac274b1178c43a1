using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using Newtonsoft.Json;
using Orleans.Serialization;

namespace Orleans.Replication.Serialization.Binary;

/// <summary>
/// Removes values from the errors of serializers, because errors reach logs and callers. Any text may quote a value: that of
/// a converter, a setter or a collection. So a text stays only if it is known to name nothing but types and members.
/// </summary>
internal static partial class SerializerErrors
{
    /// <summary>Stands for a part of a path that is not a member, such as the key of a dictionary.</summary>
    private const string UnknownPart = "*";

    private const int MaxTypes = 2_000;

    private static readonly string Own = typeof(SerializerErrors).Assembly.GetName().Name!;
    private static readonly ConditionalWeakTable<Type, HashSet<string>> MemberNames = [];

    /// <summary>False if the error and its inner exceptions can pass unchanged.</summary>
    public static bool MayShowValue(Exception? error) => error is not (null or OutOfMemoryException or OperationCanceledException)
        && (!NamesOnlyTypes(error) || MayShowValue(error.InnerException));

    /// <summary>True for an error of Json.NET or System.Text.Json.</summary>
    public static bool IsOfJson(Exception error) => error is JsonException or System.Text.Json.JsonException;

    /// <summary>Returns a copy without values. It keeps the classes and the stack traces of all its exceptions.</summary>
    /// <param name="type">The type that was being read or written.</param>
    public static Exception WithoutValues(Exception error, Type type)
    {
        if (!MayShowValue(error))
            return error;
        var inner = error.InnerException is { } cause ? WithoutValues(cause, type) : null;
        var copy = Create(error.GetType(), NamesOnlyTypes(error) ? error.Message : Describe(error, type), inner);
        return error.StackTrace is { } trace ? ExceptionDispatchInfo.SetRemoteStackTrace(copy, trace) : copy;
    }

    private static bool NamesOnlyTypes(Exception error) => error switch
    {
        SerializerException or TypeLoadException or MissingMemberException or FileNotFoundException or FileLoadException
            or InsufficientExecutionStackException or ReplicationException => true,
        InvalidDataException => error.Source == Own,
        InvalidCastException => error.Message.StartsWith("Unable to cast object of type", StringComparison.Ordinal),
        JsonSerializationException or InvalidOperationException or NotSupportedException =>
            error.Source is "Orleans.Core" or "Orleans.Serialization",
        _ => false,
    };

    private static string Describe(Exception error, Type type)
    {
        var text = KnownText().Match(error.Message) is { Success: true } known
            ? known.Value
            : $"{error.GetType().Name} (its text is left out, because it may contain a value).";
        var path = error switch
        {
            JsonSerializationException json => json.Path,
            JsonReaderException json => json.Path,
            System.Text.Json.JsonException json => json.Path,
            _ => null,
        };
        var members = string.Join('.', MembersIn(path ?? "", type));
        return members.Length > 0 ? $"{text} The member is '{members}' of {type}." : $"{text} The type is {type}.";
    }

    private static IEnumerable<string> MembersIn(string path, Type type)
    {
        var names = MemberNames.GetValue(type, FindMemberNames);
        return from part in Indexer().Replace(QuotedKey().Replace(path, $".{UnknownPart}"), "").Split('.')
               where part is not ("" or "$" or "$values")
               select names.Contains(part) ? part : UnknownPart;
    }

    /// <summary>Returns the names of the public members of all the application's types that a value of this type can contain.</summary>
    private static HashSet<string> FindMemberNames(Type root)
    {
        var names = new HashSet<string>(StringComparer.OrdinalIgnoreCase);
        var seen = new HashSet<Type>();
        var waiting = new Queue<Type?>([root]);
        while (seen.Count < MaxTypes && waiting.TryDequeue(out var type))
        {
            if (type is null || !seen.Add(type))
                continue;
            waiting.Enqueue(type.GetElementType());
            Array.ForEach(type.GenericTypeArguments, waiting.Enqueue);
            if (type.Namespace?.Split('.')[0] == nameof(System))
                continue;
            waiting.Enqueue(type.BaseType);
            foreach (var member in type.GetProperties().Concat<MemberInfo>(type.GetFields()))
            {
                names.Add(member.Name);
                names.Add(member.GetCustomAttribute<JsonPropertyAttribute>()?.PropertyName
                    ?? member.GetCustomAttribute<JsonPropertyNameAttribute>()?.Name
                    ?? member.GetCustomAttribute<DataMemberAttribute>()?.Name ?? member.Name);
                waiting.Enqueue(member is PropertyInfo property ? property.PropertyType : ((FieldInfo)member).FieldType);
            }
        }

        return names;
    }

    /// <summary>Callers catch errors by their classes, so the copy has the same one if possible.</summary>
    private static Exception Create(Type @class, string message, Exception? inner) =>
        @class.GetConstructor([typeof(string), typeof(Exception)]) is { } constructor && @class != typeof(AggregateException)
            ? (Exception)constructor.Invoke([message, inner])
            : new InvalidDataException(message, inner);

    /// <summary>The texts of the JSON serializers that name only types and members, up to their path. They often have a remedy.</summary>
    [GeneratedRegex(
        @"^(?:An item with the same key has already been added\.|(?:Unable to find a (?:default )?constructor"
        + "|Could not (?:create an instance of type|load assembly|find type)|Error resolving type specified|Type specified in JSON"
        + "|Error (?:setting value to|getting value from)|Required property|Self referencing loop|A member with the name"
        + "|Cannot (?:deserialize the current JSON|populate|create and populate|preserve reference)|Constructor for|ISerializable type"
        + "|The reader's MaxDepth|Unexpected end|The JSON ends|The JSON value could not be converted to|JSON deserialization for type"
        + "|Each parameter in|Deserialization of|Serialization and deserialization of|A possible object cycle)"
        + ".*?(?= Path[ :]|$))",
        RegexOptions.Singleline)]
    private static partial Regex KnownText();

    [GeneratedRegex(@"\['(?:[^'\\]|\\.)*'\]", RegexOptions.Singleline)]
    private static partial Regex QuotedKey();

    [GeneratedRegex(@"\[\d+\]")]
    private static partial Regex Indexer();
}
