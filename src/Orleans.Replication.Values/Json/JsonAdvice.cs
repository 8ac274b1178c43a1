using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Model;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Logs once each member whose value JSON may not keep, with its remedy. These are the losses that the check of a write cannot
/// see: those of a read, of a class with code of its own, and of Orleans' own writes after a migration out. Thread-safe.
/// </summary>
internal sealed partial class JsonAdvice(ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Grains);

    /// <summary>It grows only with the members of the program.</summary>
    private readonly ConcurrentDictionary<(Type Owner, string Member), bool> _logged = [];

    /// <summary>True while states move to another provider. The migration compares what Orleans will read, but not what it will write.</summary>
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

    /// <summary>Plain Orleans would write objects within this getter, and then skip them, although other members need them.</summary>
    public void ShowsOtherMember(JsonMember getter)
    {
        if (IsMovingOut)
            Log(getter.Declared, "can be misread after the migration out. If it only shows other members, mark it [JsonIgnore].");
    }

    public void ReviewStack(JsonMember member)
    {
        if (IsMovingOut && member.HoldsValue && StackOrder.IsStack(member.Type) && member.Property.Converter is null or StackOrder)
            Log(member.Declared, "can be misread after the migration out: it would be reversed by each save. Use a list.");
    }

    public void OwnResolver(Type resolver)
    {
        if (_logged.TryAdd((resolver, ""), true))
            LogOwnResolver(resolver);
    }

    private void Log(MemberInfo member, string problem)
    {
        if (_logged.TryAdd((member.DeclaringType!, member.Name), true))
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
