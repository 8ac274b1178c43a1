using Orleans.Serialization.Invocation;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Lets a filter send its call several times. A target on the same silo shares the request, and may clear its arguments.</summary>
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
    public Task InvokeAsync(Action<IInvokable>? change = null)
    {
        for (var index = 0; index < _arguments.Length; index++)
            _call.Request.SetArgument(index, _arguments[index]!);
        change?.Invoke(_call.Request);
        return _call.Invoke();
    }
}
