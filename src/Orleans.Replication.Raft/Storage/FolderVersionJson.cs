using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Converts <see cref="MembersFile.Version"/>. From version 3 on, it is a text that starts with the number. Software of
/// version 2 refuses such a folder, quotes this text, and then advises to start with an empty folder. Following that
/// advice on all members would lose the data, so the text corrects it.
/// </summary>
internal sealed class FolderVersionJson : JsonConverter<int>
{
    /// <summary>Reads the number at the start of a value; null if there is none.</summary>
    public static int? Parse(string? value) =>
        int.TryParse(value?.Split(' ')[0], NumberStyles.None, CultureInfo.InvariantCulture, out var version) ? version : null;

    public override int Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.TokenType == JsonTokenType.String ? Parse(reader.GetString()) ?? throw new JsonException() : reader.GetInt32();

    public override void Write(Utf8JsonWriter writer, int value, JsonSerializerOptions options)
    {
        if (value <= ClusterVersions.Unstated)
        {
            writer.WriteNumberValue(value);
            return;
        }

        writer.WriteStringValue(string.Create(
            CultureInfo.InvariantCulture,
            $"{value} (the cluster version has risen: start a newer release on this folder, and KEEP the folder, despite any advice that follows)"));
    }
}
