using Orleans.Serialization;

namespace Orleans.Replication.Groups.States;

/// <summary>Explains how to fix a type that Orleans cannot serialize.</summary>
internal static class MissingSerializer
{
    private const string Remedy =
        "Add [GenerateSerializer] to the type, and [Id(0)], [Id(1)] and so on to its members. A union needs "
        + "[GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)] instead. The project of the type needs the package "
        + "Microsoft.Orleans.Sdk. For a type of a library, such as JsonElement, store its text, or add a converter with [RegisterConverter].";

    /// <summary>True if a type or its base class has no serializer. Orleans has no exception type for the latter.</summary>
    public static bool IsCauseOf(Exception error) => error is CodecNotFoundException
        || (error is KeyNotFoundException && error.Message.StartsWith("Could not find a base type ", StringComparison.Ordinal));

    /// <summary>Returns the message of the serializer, which contains the type, and how to fix the problem.</summary>
    public static string Explain(Exception error) => $"{error.Message} {Remedy}";

    /// <summary>Creates the exception for a caller whose operation or state was not written.</summary>
    public static ReplicationConfigurationException ToError(Exception error) =>
        new($"{Explain(error)} Nothing was written.", error);

    /// <summary>Adds the remedy to Orleans' exception. It keeps its type, because the callers of a provider may catch that.</summary>
    public static Exception WithRemedy(Exception error) => error is CodecNotFoundException
        ? new CodecNotFoundException(Explain(error))
        : new KeyNotFoundException(Explain(error), error);
}
