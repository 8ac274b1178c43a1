using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;

namespace Orleans.Replication.Internals;

/// <summary>The connections of an Orleans client to its gateways. Use it only if <see cref="Parts"/> exist.</summary>
/// <remarks>A client identifies a gateway by an address with the generation 0.</remarks>
/// <param name="services">For Orleans' services that depend on the list of gateways, and so cannot be injected.</param>
internal sealed class ClientGateways(InternalParts parts, IServiceProvider services)
{
    private const string ConnectionManager = "Runtime.Messaging.ConnectionManager";

    private static readonly Part<MethodInfo> Connect = new("ConnectionManager.GetConnection", () =>
        TypeOf(ConnectionManager)?.GetMethod("GetConnection", [typeof(SiloAddress)]) is { ReturnType.IsGenericType: true } method
        && method.ReturnType.GetGenericTypeDefinition() == typeof(ValueTask<>)
            ? method
            : null);

    private static readonly Part<MethodInfo> FindConnection = new("ConnectionManager.TryGetConnection", () =>
        TypeOf(ConnectionManager)?.GetMethod("TryGetConnection") is { } method && method.ReturnType == typeof(bool)
        && method.GetParameters() is [var address, { IsOut: true }] && address.ParameterType == typeof(SiloAddress)
            ? method
            : null);

    private static readonly Part<MethodInfo> Available = new("GatewayManager.IsGatewayAvailable", () =>
        TypeOf("Messaging.GatewayManager")?.GetMethod("IsGatewayAvailable", [typeof(SiloAddress)]) is { } method
        && method.ReturnType == typeof(bool)
            ? method
            : null);

    private static readonly Part<MethodInfo> StopNotice = new("IClientGatewayObserver.StopSendingToGateway", () =>
        TypeOf("ClientObservers.IClientGatewayObserver")?.GetMethod("StopSendingToGateway") is { } method
        && method.GetParameters() is [var gateway, ..] && gateway.ParameterType == typeof(SiloAddress)
            ? method
            : null);

    public static Part[] Parts => [Connect, FindConnection, Available, StopNotice];

    /// <summary>Opens a connection, or joins the attempt that runs. Call it only after the client has started.</summary>
    public Task ConnectAsync(SiloAddress gateway)
    {
        var connecting = Invoke(Connect, gateway);
        return (Task)connecting.GetType().GetMethod(nameof(ValueTask.AsTask))!.Invoke(connecting, null)!;
    }

    public bool IsConnected(SiloAddress gateway) => (bool)Invoke(FindConnection, gateway, null);

    /// <summary>True if Orleans sends calls to the gateway. Otherwise, a call to its address would go to another gateway.</summary>
    public bool GetsCalls(SiloAddress gateway) => (bool)Invoke(Available, gateway);

    /// <summary>Returns the gateway that reports its stop with this call; null for any other call.</summary>
    public SiloAddress? FindStopping(IGrainCallContext call) =>
        call.InterfaceMethod == parts.Find(StopNotice) ? (SiloAddress?)call.Request.GetArgument(0) : null;

    private static Type? TypeOf(string name) => typeof(IClusterClient).Assembly.GetType($"Orleans.{name}");

    private object Invoke(Part<MethodInfo> part, params object?[] arguments)
    {
        var method = parts.Find(part)!;
        return method.Invoke(services.GetRequiredService(method.DeclaringType!), arguments)!;
    }
}
