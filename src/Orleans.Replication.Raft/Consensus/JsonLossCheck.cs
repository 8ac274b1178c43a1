using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Orleans.Replication.Raft.Consensus;

/// <summary>
/// Finds the parts of a value that the default JSON loses. It changes neither the stored bytes nor how they are read.
/// </summary>
/// <remarks>
/// The serializer walks the value once more, and writes nothing. At each object with <see cref="UnreadMembers"/>, a
/// callback compares these with a decoded copy. So a member is reported only when its value is really lost.
/// </remarks>
internal sealed class JsonLossCheck
{
    private static readonly JsonSerializerOptions Stored = JsonSerializerOptions.Strict;

    /// <summary>Shows the data of a member: with public fields, and without computed getters.</summary>
    private static readonly JsonSerializerOptions Data = new(With(type => Skip(type, UnreadMembers.IsComputed)))
    {
        IncludeFields = true,
        NumberHandling = JsonNumberHandling.AllowNamedFloatingPointLiterals,
    };

    /// <summary>The texts that were logged. There is at most one for each member of the application's classes.</summary>
    private readonly ConcurrentDictionary<string, bool> _warned = [];
    private readonly bool _isStrict;
    private readonly Func<string, bool> _tryWarn;
    private readonly JsonSerializerOptions _checksUnwritten;
    private readonly JsonSerializerOptions _checksAll;

    /// <param name="isStrict">True to refuse a certain loss. Everything else is a warning.</param>
    /// <param name="tryWarn">Returns false while there is no log.</param>
    public JsonLossCheck(bool isStrict, Func<string, bool> tryWarn)
    {
        _isStrict = isStrict;
        _tryWarn = tryWarn;
        _checksUnwritten = With(type => AddChecks(type, checksWritten: false));
        _checksAll = With(type => AddChecks(type, checksWritten: true));
    }

    /// <summary>Compares a value with the copy that was decoded from its JSON.</summary>
    /// <exception cref="JsonException">The check is strict, and a loss is certain.</exception>
    public void Check<T>(T value, ReadOnlyMemory<byte> json, T copy)
    {
        // Equal bytes clear every written member. Different bytes prove nothing: a getter may read the clock.
        var isEqual = Ask(() => json.Span.SequenceEqual(JsonSerializer.SerializeToUtf8Bytes(copy, Stored)));
        try
        {
            JsonSerializer.Serialize(Stream.Null, value, isEqual == true ? _checksUnwritten : _checksAll);
        }
        catch (Exception error) when (error is not (LostValueException or OutOfMemoryException))
        {
            Report($"A {typeof(T).Name} could not be checked, because of a {error.GetType().Name}.", isCertain: false);
        }
    }

    private void AddChecks(JsonTypeInfo type, bool checksWritten)
    {
        // The type inside a nullable value gets its own checks.
        if (Nullable.GetUnderlyingType(type.Type) is not null)
            return;
        if (checksWritten && type.Kind == JsonTypeInfoKind.Enumerable && UnreadMembers.IsStack(type.Type))
        {
            var text = $"A stack of {type.ElementType?.Name} is read in reverse order. Use a list.";
            UnreadMember[] items = [new(text, IsCertain: true, stack => stack)];
            type.OnSerializing = stack => Compare(stack, type.Type, items);
        }

        if (type.Kind != JsonTypeInfoKind.Object)
            return;
        UnreadMember[] members = [.. checksWritten ? UnreadMembers.Written(type) : [], .. UnreadMembers.Unwritten(type)];
        Skip(type, property => !UnreadMembers.IsRead(property) && !IsPopulated(type, property));
        ForgetUnnamedSubclasses(type);
        type.OnSerialized = null;
        type.OnSerializing = value =>
        {
            if (value.GetType() != type.Type)
                ReportSubclass(value.GetType(), type.Type);
            if (members.Length > 0)
                Compare(value, type.Type, members);
        };
    }

    private void Compare(object value, Type type, UnreadMember[] members)
    {
        object? copy = null;
        foreach (var member in members)
        {
            if (!(_isStrict && member.IsCertain) && _warned.ContainsKey(member.Text))
                continue;
            var isEqual = Ask(() =>
            {
                copy ??= JsonSerializer.Deserialize(JsonSerializer.SerializeToUtf8Bytes(value, type, Stored), type, Stored)!;
                return HaveEqualData(member.Get(value), member.Get(copy));
            });
            if (isEqual != true)
                Report(member.Text, member.IsCertain && isEqual == false);
        }
    }

    private void ReportSubclass(Type actual, Type declared) => Report(
        $"A {actual.Name} is read as a {declared.Name}. "
        + $"Add [JsonDerivedType(typeof({actual.Name}), \"{actual.Name}\")] to {declared.Name}.",
        _isStrict && UnreadMembers.Extends(actual, declared));

    private void Report(string text, bool isCertain)
    {
        if (_isStrict && isCertain)
            throw new LostValueException(text);
        if (_warned.TryAdd(text, true) && !_tryWarn(text))
            _warned.TryRemove(text, out _);
    }

    /// <summary>
    /// Never calls the application's <c>Equals</c>. That of a record follows links to a parent until the stack overflows.
    /// </summary>
    private static bool HaveEqualData(object? first, object? second)
    {
        var isBuiltIn = first is Delegate || Type.GetTypeCode(first?.GetType()) != TypeCode.Object;
        if (ReferenceEquals(first, second) || (isBuiltIn && Equals(first, second)))
            return true;
        return JsonElement.DeepEquals(
            JsonSerializer.SerializeToElement(first, Data), JsonSerializer.SerializeToElement(second, Data));
    }

    /// <summary>A subclass without a discriminator is read as its base class, so the walk must see it as one.</summary>
    private static void ForgetUnnamedSubclasses(JsonTypeInfo type)
    {
        if (type.PolymorphismOptions is not { } options)
            return;
        foreach (var unnamed in options.DerivedTypes.Where(derived => derived.TypeDiscriminator is null).ToList())
            options.DerivedTypes.Remove(unnamed);
        options.UnknownDerivedTypeHandling = JsonUnknownDerivedTypeHandling.FallBackToBaseType;
        if (options.DerivedTypes.Count == 0)
            type.PolymorphismOptions = null;
    }

    private static bool IsPopulated(JsonTypeInfo type, JsonPropertyInfo property) =>
        (property.ObjectCreationHandling ?? type.PreferredPropertyObjectCreationHandling)
        == JsonObjectCreationHandling.Populate;

    private static void Skip(JsonTypeInfo type, Func<JsonPropertyInfo, bool> isSkipped)
    {
        foreach (var property in type.Properties.Where(isSkipped))
            property.Get = null;
    }

    private static JsonSerializerOptions With(Action<JsonTypeInfo> change) =>
        new(Stored) { TypeInfoResolver = new DefaultJsonTypeInfoResolver { Modifiers = { change } } };

    /// <returns>Null if code of the application throws.</returns>
    private static bool? Ask(Func<bool> question)
    {
        try
        {
            return question();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }

    private sealed class LostValueException(string message) : JsonException(message);
}
