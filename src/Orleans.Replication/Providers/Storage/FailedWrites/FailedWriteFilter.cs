using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.FailedWrites;

/// <summary>
/// Ends an activation whose call has left a change in memory that is not stored. That is a call that throws after a failed
/// write, or that returns with a value which is refused for good. The activation saves that state no more, and Orleans
/// forwards its waiting calls to the next one. Thread-safe.
/// </summary>
/// <remarks>
/// The state is never rolled back. A grain that repeats its write would then store the former value, and report success.
/// </remarks>
internal sealed class FailedWriteFilter : IIncomingGrainCallFilter
{
    private readonly AsyncLocal<Call?> _current = new();

    // An entry ends with its key, or when its note ends.
    private readonly ConditionalWeakTable<object, FailedWrite> _byState = [];

    /// <summary>The calls of a reentrant grain can share a write that another call or a timer has started.</summary>
    private readonly ConditionalWeakTable<Exception, FailedWrite> _byError = [];

    /// <summary>Can be called more than once.</summary>
    public static void AddTo(IServiceCollection services)
    {
        if (services.Any(service => service.ServiceType == typeof(FailedWriteFilter)))
            return;
        services.AddSingleton<FailedWriteFilter>();

        // Before the filters of the application, because these may write states too.
        services.Insert(0, ServiceDescriptor.Singleton<IIncomingGrainCallFilter>(all => all.GetRequiredService<FailedWriteFilter>()));
    }

    /// <summary>Notes a write or a clear that has failed.</summary>
    /// <returns>Null for a transactional state or a journal. Orleans repairs their memory itself.</returns>
    public FailedWrite? NoteFailure<T>(GrainId grain, IGrainState<T> state, Exception error)
    {
        if (TransactionFence.Guards(typeof(T)) || typeof(T).Namespace?.StartsWith("Orleans.EventSourcing", StringComparison.Ordinal) == true)
            return null;
        var note = _byState.GetValue(state, _ => new(grain, etag => state.ETag = etag));
        _byError.AddOrUpdate(error, note);
        _current.Value?.Add(note);
        return note;
    }

    /// <summary>Notes a read, a write or a clear that has succeeded.</summary>
    public void NoteSuccess<T>(IGrainState<T> state)
    {
        if (!_byState.TryGetValue(state, out var note))
            return;
        note.End();
        _byState.Remove(state);
    }

    /// <inheritdoc/>
    /// <remarks>The tick of a timer has no caller that could rely on its error, and the next tick may save the state.</remarks>
    public Task Invoke(IIncomingGrainCallContext context) =>
        context.Grain is SystemTarget || context.TargetId.IsClient() || TimerTicks.IsTick(context) ? context.Invoke() : WatchAsync(context);

    private static void EndActivation(IIncomingGrainCallContext context, FailedWrite note)
    {
        if (note.IsOver || note.Grain != context.TargetId)
            return;
        note.ForbidSaves();

        // With an exception in the reason, Orleans would fail the waiting calls.
        context.TargetContext.Deactivate(new(DeactivationReasonCode.ApplicationError, "A state has a change that is not stored."));
    }

    private async Task WatchAsync(IIncomingGrainCallContext context)
    {
        var call = new Call();
        _current.Value = call;
        try
        {
            await context.Invoke().ConfigureAwait(true);
        }
        catch (Exception error)
        {
            OnError(context, call, error);
            throw;
        }

        // A transactional method returns its exception.
        if ((context.Response as TransactionResponse)?.GetException() is { } returned)
        {
            OnError(context, call, returned);
            return;
        }

        foreach (var note in call.End())
        {
            if (!note.IsOver && await note.HasRefusedValueAsync().ConfigureAwait(true))
                EndActivation(context, note);
        }
    }

    private void OnError(IIncomingGrainCallContext context, Call call, Exception error)
    {
        foreach (var note in call.End())
            EndActivation(context, note);
        for (var cause = error; cause is not null; cause = cause.InnerException)
        {
            if (_byError.TryGetValue(cause, out var note))
                EndActivation(context, note);
        }
    }

    /// <summary>The failed writes of one call. Work that outlasts the call adds none.</summary>
    private sealed class Call
    {
        private ImmutableHashSet<FailedWrite>? _notes = [];

        public void Add(FailedWrite note) => ImmutableInterlocked.Update(ref _notes, notes => notes?.Add(note));

        public FailedWrite[] End() => Interlocked.Exchange(ref _notes, null) is { IsEmpty: false } notes ? [.. notes] : [];
    }
}
