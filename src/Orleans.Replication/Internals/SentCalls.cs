using System.Collections;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;

namespace Orleans.Replication.Internals;

/// <summary>The calls of this silo that wait for their answers. Use it only if <see cref="Parts"/> exist.</summary>
internal sealed class SentCalls(InternalParts parts, IServiceProvider services)
{
    private static readonly Part<FieldInfo> Callbacks = new("InsideRuntimeClient.callbacks", () =>
        typeof(Silo).Assembly.GetType("Orleans.Runtime.InsideRuntimeClient")
            ?.GetField("callbacks", BindingFlags.Instance | BindingFlags.NonPublic) is { } found
        && found.FieldType is { Name: "ConcurrentDictionary`2", GenericTypeArguments: [_, var value] }
        && value == TypeOf("CallbackData")
            ? found
            : null);

    private static readonly Part<PropertyInfo> Message = new("CallbackData.Message", () =>
        TypeOf("Message") is { } message ? TypeOf("CallbackData")?.GetProperty("Message", message) : null);

    private static readonly Part<PropertyInfo> TargetSilo = new("Message.TargetSilo", () =>
        TypeOf("Message")?.GetProperty("TargetSilo", typeof(SiloAddress)));

    private static readonly Part<PropertyInfo> TargetGrain = new("Message.TargetGrain", () =>
        TypeOf("Message")?.GetProperty("TargetGrain", typeof(GrainId)));

    public static Part[] Parts => [Callbacks, Message, TargetSilo, TargetGrain];

    /// <summary>True if a grain call that was sent to a silo has no answer yet. Orleans fails it when that silo is dead.</summary>
    public bool HasGrainCallTo(SiloAddress silo)
    {
        var field = parts.Find(Callbacks)!;
        var callbacks = (IDictionary)field.GetValue(services.GetRequiredService(field.DeclaringType!))!;
        foreach (DictionaryEntry callback in callbacks)
        {
            var message = parts.Find(Message)!.GetValue(callback.Value);
            if (silo.Equals(parts.Find(TargetSilo)!.GetValue(message))
                && !((GrainId)parts.Find(TargetGrain)!.GetValue(message)!).IsSystemTarget())
                return true;
        }

        return false;
    }

    private static Type? TypeOf(string name) => typeof(IClusterClient).Assembly.GetType($"Orleans.Runtime.{name}");
}
