using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Model;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Logs once each member whose value JSON may not keep, with its remedy. These are the losses that the check of a write cannot
/// see: those of a read, of a class with code of its own, and of a migration out. Thread-safe.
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

    /// <summary>Names a member that these contracts keep, and that Orleans' own reader would lose.</summary>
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

    public void OwnResolver(Type resolver)
    {
        if (_logged.TryAdd((resolver, "", null), true))
            LogOwnResolver(resolver);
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
