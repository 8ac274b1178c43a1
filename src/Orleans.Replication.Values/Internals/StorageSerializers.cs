using System.Reflection;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Internals;

/// <summary>
/// What Orleans' three serializers for storage were created with. An application can give each provider its own, so the
/// silo's services do not show that. A subclass may write anything, and is left alone.
/// </summary>
internal static class StorageSerializers
{
    private static readonly Part<FieldInfo> Binary = FieldOf<OrleansGrainStorageSerializer, Serializer>("serializer");

    private static readonly Part<FieldInfo> Json =
        FieldOf<JsonGrainStorageSerializer, OrleansJsonSerializer>("_orleansJsonSerializer");

    private static readonly Part<FieldInfo> Settings = FieldOf<OrleansJsonSerializer, JsonSerializerSettings>("settings");

    private static readonly Part<FieldInfo> TextJson =
        FieldOf<SystemTextJsonGrainStorageSerializer, IOptions<SystemTextJsonGrainStorageSerializerOptions>>("options");

    /// <returns>Null for another serializer, or if the part is missing.</returns>
    public static Serializer? FindBinary(InternalParts parts, IGrainStorageSerializer? serializer) =>
        serializer?.GetType() == typeof(OrleansGrainStorageSerializer)
        && parts.Prefer(
            "A binary state with many thousand levels can end the process, and one with a removed member can be unreadable.",
            Binary)
            ? FindBinary(serializer)
            : null;

    /// <summary>The same without a warning, for a serializer that belongs to no provider.</summary>
    public static Serializer? FindBinary(IGrainStorageSerializer serializer) =>
        serializer.GetType() == typeof(OrleansGrainStorageSerializer) ? (Serializer?)Binary.Value?.GetValue(serializer) : null;

    /// <returns>Null for another serializer.</returns>
    /// <exception cref="NotSupportedException">A part is missing, so stored values would be misread.</exception>
    public static JsonSerializerSettings? FindJson(InternalParts parts, IGrainStorageSerializer? serializer)
    {
        if (serializer?.GetType() != typeof(JsonGrainStorageSerializer))
            return null;
        parts.Require("A provider that stores JSON", Json, Settings);
        return parts.Find(Json)!.GetValue(serializer) is { } json
            ? (JsonSerializerSettings?)parts.Find(Settings)!.GetValue(json)
            : null;
    }

    /// <returns>Null for another serializer.</returns>
    /// <exception cref="NotSupportedException">The part is missing, so stored members would not be kept.</exception>
    public static System.Text.Json.JsonSerializerOptions? FindTextJson(InternalParts parts, IGrainStorageSerializer? serializer)
    {
        if (serializer is not SystemTextJsonGrainStorageSerializer)
            return null;
        parts.Require("A provider with System.Text.Json", TextJson);
        return ((IOptions<SystemTextJsonGrainStorageSerializerOptions>)parts.Find(TextJson)!.GetValue(serializer)!).Value.JsonSerializerOptions;
    }

    /// <summary>Finds a field by its type, so that a later Orleans may rename it.</summary>
    private static Part<FieldInfo> FieldOf<TOwner, TField>(string name) => new($"{typeof(TOwner).Name}.{name}", () =>
        Array.Find(typeof(TOwner).GetFields(BindingFlags.Instance | BindingFlags.NonPublic), one => one.FieldType == typeof(TField)));
}
