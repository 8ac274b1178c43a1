using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.FailedWrites;

/// <summary>
/// Ends an activation whose call has left a change in memory that is not stored. That is a call that throws after a failed
/// write, or that returns with a value which is refused for good. The activation saves that state no more, and its
/// waiting calls go to the next one. Thread-safe.
/// </summary>
/// <remarks>
/// The state is never rolled back. A grain that repeats its write would then store the former value, and report success.
/// </remarks>
internal sealed class FailedWriteFilter(IServiceProvider services) : IIncomingGrainCallFilter
{
    private readonly AsyncLocal<Call?> _current = new();

    /// <summary>Whether a grain type declares a state, or has had a failed write. Only its calls collect their failed writes.</summary>
    private readonly ConcurrentDictionary<GrainType, bool> _hasState = new();

    /// <summary>The streamed calls of an activation that have a failed write, and have not ended yet.</summary>
    private readonly ConditionalWeakTable<IGrainContext, ConcurrentDictionary<Guid, Call>> _streamed = [];

    /// <summary>The calls of a reentrant grain can share a write that another call or a timer has started.</summary>
    private readonly ConditionalWeakTable<Exception, FailedWrite> _byError = [];

    /// <summary>The failed writes outside of such calls. An entry ends with its state object.</summary>
    private readonly ConditionalWeakTable<FailedWrite, object?> _uncollected = [];

    /// <summary>Can be called more than once.</summary>
    public static void AddTo(IServiceCollection services)
    {
        if (services.Any(service => service.ServiceType == typeof(FailedWriteFilter)))
            return;
        services.AddSingleton<FailedWriteFilter>();
        InternalParts.AddTo(services);
        services.AddScoped<WaitingCalls>();

        // Before the filters of the application, because these may write states too.
        services.Insert(0, ServiceDescriptor.Singleton<IIncomingGrainCallFilter>(all => all.GetRequiredService<FailedWriteFilter>()));
    }

    /// <summary>Notes a write or a clear that has failed.</summary>
    /// <returns>Null for a transactional state or a journal. Orleans repairs their memory itself.</returns>
    public FailedWrite? NoteFailure<T>(GrainId grain, IGrainState<T> state, Exception error)
    {
        if (TransactionFence.Guards(typeof(T)) || typeof(T).Namespace?.StartsWith("Orleans.EventSourcing", StringComparison.Ordinal) == true)
            return null;
        var note = LoadedState<T>.Of(state).OnFailure(grain);
        _byError.AddOrUpdate(error, note);
        if (_current.Value is { } call)
            call.Add(note);
        else
            _uncollected.AddOrUpdate(note, null);
        _hasState[grain.Type] = true;
        return note;
    }

    /// <inheritdoc/>
    /// <remarks>The tick of a timer has no caller that could rely on its error, and the next tick may save the state.</remarks>
    public Task Invoke(IIncomingGrainCallContext context)
    {
        if (context.Grain is SystemTarget || context.TargetId.IsClient() || TimerTicks.IsTick(context))
            return context.Invoke();
        if (StreamedCalls.FindEnumeration(context) is { } enumeration)
            return WatchStepAsync(context, enumeration);
        if (HasState(context.TargetId.Type))
            return WatchAsync(context, begun: null);

        // A grain can use a provider without declaring a state. Then this call may have the first failed write of its type.
        var begun = context.Invoke();
        return begun.IsCompletedSuccessfully && !HasState(context.TargetId.Type) ? begun : WatchAsync(context, begun);
    }

    private static void EndActivation(IIncomingGrainCallContext context, FailedWrite note)
    {
        if (note.IsOver || note.Grain != context.TargetId)
            return;
        note.ForbidSaves();
        context.TargetContext.ActivationServices.GetRequiredService<WaitingCalls>().HandOver(context.TargetContext);

        // With an exception in the reason, Orleans would fail the waiting calls.
        context.TargetContext.Deactivate(new(DeactivationReasonCode.ApplicationError, "A state has a change that is not stored."));
    }

    private bool HasState(GrainType type) =>
        _hasState.GetOrAdd(type, static (one, all) => all.GetService<IStateDeclarations>()?.Of(one).Any() != false, services);

    /// <param name="begun">The call, if it runs already. It then counts each uncollected failure of its grain as its own.</param>
    private async Task WatchAsync(IIncomingGrainCallContext context, Task? begun)
    {
        var call = begun is null ? _current.Value = new() : null;
        try
        {
            await (begun ?? context.Invoke()).ConfigureAwait(true);
        }
        catch (Exception error)
        {
            OnError(context, call?.End() ?? FindUncollected(context.TargetId), error);
            throw;
        }

        // A transactional method returns its exception.
        var notes = call?.End() ?? FindUncollected(context.TargetId);
        if ((context.Response as TransactionResponse)?.GetException() is { } returned)
            OnError(context, notes, returned);
        else
            await OnReturnAsync(context, notes).ConfigureAwait(true);
    }

    private FailedWrite[] FindUncollected(GrainId grain) => HasState(grain.Type) ? UncollectedOf(grain) : [];

    /// <remarks>A method of its own, so that the usual call allocates no closure.</remarks>
    private FailedWrite[] UncollectedOf(GrainId grain) => [.. _uncollected.Select(entry => entry.Key).Where(note => note.Grain == grain)];

    /// <summary>
    /// All <see cref="StreamedCalls">steps of a method</see> count as one call, because the method also runs between them. The
    /// last step returns the exception of the method.
    /// </summary>
    private async Task WatchStepAsync(IIncomingGrainCallContext context, Guid enumeration)
    {
        var activation = context.TargetContext;
        _current.Value = new(() => _streamed.GetOrCreateValue(activation).GetOrAdd(enumeration, _ => new()));
        try
        {
            await context.Invoke().ConfigureAwait(true);
        }
        catch (Exception error)
        {
            OnError(context, Take(), error);
            throw;
        }

        // A caller that stops early disposes the enumeration. That cancels the method, and hides its exception.
        var (status, value) = context.Result as (EnumerationResult, object?)? ?? (EnumerationResult.Canceled, null);
        if (status.HasFlag(EnumerationResult.Completed))
            await OnReturnAsync(context, Take()).ConfigureAwait(true);
        else if (status is not (EnumerationResult.Element or EnumerationResult.Batch or EnumerationResult.Heartbeat))
            OnError(context, Take(), value as Exception);

        FailedWrite[] Take() => _streamed.TryGetValue(activation, out var calls) && calls.TryRemove(enumeration, out var call) ? call.End() : [];
    }

    private static async ValueTask OnReturnAsync(IIncomingGrainCallContext context, FailedWrite[] notes)
    {
        foreach (var note in notes)
        {
            if (!note.IsOver && await note.HasRefusedValueAsync().ConfigureAwait(true))
                EndActivation(context, note);
        }
    }

    private void OnError(IIncomingGrainCallContext context, FailedWrite[] notes, Exception? error)
    {
        foreach (var note in notes)
            EndActivation(context, note);
        for (var cause = error; cause is not null; cause = cause.InnerException)
        {
            if (_byError.TryGetValue(cause, out var note))
                EndActivation(context, note);
        }
    }

    /// <summary>The failed writes of one call. Work that outlasts the call adds none.</summary>
    /// <param name="whole">For a step of a streamed call: returns that call, which gets the failed writes.</param>
    private sealed class Call(Func<Call>? whole = null)
    {
        private ImmutableHashSet<FailedWrite>? _notes = [];

        public void Add(FailedWrite note) => ImmutableInterlocked.Update(ref (whole?.Invoke() ?? this)._notes, notes => notes?.Add(note));

        public FailedWrite[] End() => Interlocked.Exchange(ref _notes, null) is { IsEmpty: false } notes ? [.. notes] : [];
    }
}
