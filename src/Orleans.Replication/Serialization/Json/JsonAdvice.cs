using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Logs once each member whose value JSON may not keep, with its remedy. The application may not need that value, so
/// nothing is refused. Thread-safe.
/// </summary>
internal sealed partial class JsonAdvice(ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Grains);

    /// <summary>It grows only with the members of the program.</summary>
    private readonly ConcurrentDictionary<(Type Owner, string Member, string? Topic), bool> _logged = [];

    /// <summary>True while states move to another provider, which will read them without the <see cref="JsonContracts"/>.</summary>
    public bool IsMovingOut { get; init; }

    public void LosesDefault(JsonMember member) => Log(
        member.Declared, "reads its initial value after 0, false or null was stored. Set that value when you create the state.");

    public void KeepsInitialItems(JsonMember member) => Log(
        member.Declared, "gets its initial items again at each read. Start it empty, and add them when you create the state.");

    public void CannotCreate(JsonMember member) => Log(
        member.Declared,
        "is not read, because JSON cannot create its object. Unless your code computes it again, the next save loses it. "
        + "Store a list or an array, or give the class a [JsonConstructor] or a [JsonConverter].");

    /// <param name="error">Null if the correction has changed other members.</param>
    public void CannotCorrect(JsonMember member, Exception? error) => Log(
        member.Declared,
        "is not read as it was stored, and the next save keeps what was read. 'state get' shows the stored value. If it is "
        + $"computed, mark it [JsonIgnore]. Otherwise, give it an automatic setter. {error?.Message}".TrimEnd());

    /// <summary>Plain Orleans would fill a list twice through this getter, or skip objects that other members need.</summary>
    public void ShowsOtherMember(JsonMember getter)
    {
        if (IsMovingOut)
            Log(getter.Declared, "can be misread after the migration out. If it only shows other members, mark it [JsonIgnore].");
    }

    public void NeedsDefaults(JsonMember member) => NeedsContracts(
        member, "DefaultValueHandling = DefaultValueHandling.Include, NullValueHandling = NullValueHandling.Include");

    /// <summary>Finds what JSON does with the initial value of a member.</summary>
    /// <param name="inner">The contract of that value, if it is filled member by member.</param>
    /// <param name="isCleared">True if a collection in this member gets only its stored items.</param>
    public void ReviewInitial(JsonMember member, object? initial, JsonObjectContract? inner, bool isShared, bool isCleared)
    {
        var isCollection = initial is not null && JsonProbe.IsFillable(initial);
        var hasItems = isCollection && JsonProbe.HasItems(initial!);
        var isReplaced = inner is null
            ? isCollection && (isShared || (hasItems && JsonProbe.IsList(initial!)))
            : isShared || JsonMember.Of(inner).Any(part => part.IsParameter && !part.Property.Writable);
        if (member.Property.Writable && isReplaced)
            NeedsContracts(member, "ObjectCreationHandling = ObjectCreationHandling.Replace");
        else if (hasItems && !isShared && isCleared)
            WarnOfMoveOut(member.Declared, "would get its initial items again. Start it empty, and add them when you create the state.");
        else if (hasItems && !isShared)
            KeepsInitialItems(member);
        else if (member is { Property.Writable: false, IsParameter: false } && (isReplaced || (inner is null && !isCollection)))
            IsNotRead(member);
    }

    /// <summary>Without a setter and without an [Id], the member is probably a constant.</summary>
    public void IsNotRead(JsonMember member)
    {
        if (member.Declared is PropertyInfo { SetMethod: not null } || member.Declared.IsDefined(typeof(IdAttribute)))
            Log(member.Declared, "is not read. Give it a setter and [JsonProperty], or mark it [JsonIgnore].");
    }

    /// <param name="settings">What <see cref="JsonPropertyAttribute"/> needs to have the same effect.</param>
    public void NeedsContracts(JsonMember member, string settings)
    {
        var problem = $"can be misread after the migration out. Before you switch, give it [JsonProperty({settings})].";
        if (!member.HasOwnField || member is { HasPrivateSetter: true, HasSimpleType: false })
            problem += " Leave it as it is if your code computes it, or if it starts as an empty List, HashSet or Dictionary.";
        if (IsMovingOut)
            Log(member.Declared, problem, topic: settings);
    }

    /// <summary>Names a member that the forms of cluster version 9 keep, and that Orleans' own reader would lose.</summary>
    public void ReviewMoveOut(JsonMember member)
    {
        if (IdMembers.Contains(member.Property))
        {
            WarnOfMoveOut(member.Declared, "would not be read. Give it [JsonProperty], and a setter if it is a property. "
                + "Leave it as it is if it is a public getter of a List, HashSet or Dictionary that starts empty.");
        }
        else if (member is { HasPrivateSetter: true, IsParameter: false, Property.Writable: true })
        {
            NeedsContracts(member, "");
        }

        if (member.HoldsValue && StackOrder.IsStack(member.Type) && member.Property.Converter is null or StackOrder)
            WarnOfMoveOut(member.Declared, "would be reversed by each save. Use a list.");
    }

    /// <summary>Orleans' own reader does not know the <see cref="ExactMark"/>, and some classes do not skip unknown names.</summary>
    public void ReviewMark(JsonObjectContract marked, JsonSerializerSettings given)
    {
        var isStrict = (marked.MissingMemberHandling ?? given.MissingMemberHandling) == MissingMemberHandling.Error;
        if (IsMovingOut && (isStrict || marked.ExtensionDataSetter is not null) && _logged.TryAdd((marked.CreatedType, "", null), true))
            LogMember(marked.CreatedType, ExactMark.Name, "is unknown after the migration out. Declare a bool with that JSON name.");
    }

    /// <summary>Finds the members that need no initial value to get lost.</summary>
    public void FindUnstored(JsonObjectContract contract, object? blank)
    {
        var written = JsonMember.Of(contract).ToList();
        foreach (var member in written.Where(member => member.HoldsValue))
        {
            if (member is { HasPrivateSetter: true, IsParameter: false, Property.Writable: true })
                NeedsContracts(member, "");
            if (member is { Property.Converter: null, Type.Name: "Stack`1" or "ConcurrentStack`1" or "ImmutableStack`1" })
                Log(member.Declared, "is read in reverse order. Use a list.");
        }

        var names = written.Where(member => member.HoldsValue).Select(member => MemberNames.Plain(member.Declared.Name))
            .ToHashSet(StringComparer.OrdinalIgnoreCase);
        foreach (var (_, _, stored) in StoredMembers.Of(contract.CreatedType)?.All ?? [])
        {
            if (names.Contains(MemberNames.Plain(stored.Name)) || stored.IsDefined(typeof(JsonIgnoreAttribute)))
                continue;

            if (blank is null || stored is not FieldInfo list || !written.Exists(getter => Returns(getter, list, blank)))
                Log(stored, "has an [Id], but is not stored. Give it [JsonProperty], or mark it [JsonIgnore].");
        }
    }

    public void OwnResolver(Type resolver)
    {
        if (_logged.TryAdd((resolver, "", null), true))
            LogOwnResolver(resolver);
    }

    /// <summary>JSON fills a private list through a getter that returns it. That getter may create it: <c>_lines ??= []</c>.</summary>
    private static bool Returns(JsonMember getter, FieldInfo list, object blank)
    {
        var isLikely = list.GetValue(blank) is { } held
            ? getter.Type.IsInstanceOfType(held)
            : getter.Type.IsAssignableFrom(list.FieldType);
        return isLikely && list.FieldType is { IsValueType: false, IsArray: false } && list.FieldType != typeof(string)
            && getter.ValueIn(blank) is { } shown and not Array && ReferenceEquals(shown, list.GetValue(blank));
    }

    private void WarnOfMoveOut(MemberInfo member, string problem)
    {
        if (IsMovingOut)
            Log(member, $"can be misread after the migration out: it {problem}", topic: problem);
    }

    /// <param name="topic">A member gets one warning for each topic.</param>
    private void Log(MemberInfo member, string problem, string? topic = null)
    {
        if (_logged.TryAdd((member.DeclaringType!, member.Name, topic), true))
            LogMember(member.DeclaringType!, member.Name, problem);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "In JSON storage, the member {Class}.{Member} {Problem}")]
    private partial void LogMember(Type @class, string member, string problem);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "The JSON settings have the contract resolver {Resolver}, and leave out 0, false and null. So a member "
            + "with an initializer cannot store these. Give such members [JsonProperty(DefaultValueHandling = "
            + "DefaultValueHandling.Include)].")]
    private partial void LogOwnResolver(Type resolver);
}
