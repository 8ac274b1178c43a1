using Orleans.Runtime;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Internals;

/// <summary>
/// The calls of Orleans' streams that our filters act on. <see cref="StreamParts"/> has their names in Orleans.
/// </summary>
internal enum StreamMethod
{
    Other,

    // From an agent to a subscriber.
    Deliver,
    AskStart,
    ReportError,

    // From a registry to an agent.
    AddSubscriber,
    RemoveSubscriber,

    // From a subscriber to a registry.
    Subscribe,
    Unsubscribe,
    List,

    /// <summary>A stopping agent tells a registry that it no longer reads the stream.</summary>
    Leave,
}

/// <summary>A call of Orleans' streams, with its arguments. Read only those that its <see cref="Method"/> has.</summary>
internal readonly struct StreamCall(IInvokable request, StreamMethod kind, InternalMethod? method)
{
    public StreamMethod Method => kind;

    public bool IsToSubscriber { get; init; }

    public bool IsToRegistry { get; init; }

    /// <remarks>Each call to a subscriber has one, also of an <see cref="StreamMethod.Other"/> method.</remarks>
    public GuidId Subscription => method?.Read<GuidId>(request)
        ?? Enumerable.Range(0, request.GetArgumentCount()).Select(request.GetArgument).OfType<GuidId>().Single();

    public QualifiedStreamId Stream => method!.Read<QualifiedStreamId>(request);

    public GrainId Subscriber => method!.Read<GrainId>(request);

    public IBatchContainer Batch => method!.Read<IBatchContainer>(request);

    /// <summary>
    /// Makes a delivery send another batch, and no handshake. A subscriber that has a token refuses it, and returns that.
    /// </summary>
    public void ReplaceBatch(IBatchContainer batch)
    {
        // The handshake has the type of the answer.
        request.SetArgument(method!.IndexOf(typeof(IBatchContainer)), batch);
        request.SetArgument(method.IndexOf(method.Info.ReturnType.GenericTypeArguments[0]), null!);
    }
}

/// <summary>
/// Lets a filter send its call several times. A target on the same silo shares the request, and may clear its arguments.
/// </summary>
internal readonly struct RepeatableCall
{
    private readonly IOutgoingGrainCallContext _call;
    private readonly object?[] _arguments;

    public RepeatableCall(IOutgoingGrainCallContext call)
    {
        (_call, _arguments) = (call, new object?[call.Request.GetArgumentCount()]);
        for (var index = 0; index < _arguments.Length; index++)
            _arguments[index] = call.Request.GetArgument(index);
    }

    /// <param name="change">Replaces arguments for this attempt.</param>
    public Task InvokeAsync(Action? change = null)
    {
        for (var index = 0; index < _arguments.Length; index++)
            _call.Request.SetArgument(index, _arguments[index]!);
        change?.Invoke();
        return _call.Invoke();
    }
}
