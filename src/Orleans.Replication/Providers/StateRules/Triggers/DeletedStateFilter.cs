using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>
/// Skips the call of a trigger if its state has no record when the grain's turn comes. The call may have waited behind a
/// deletion, and the called method would store the state again. Skipping is always safe, because only the index decides
/// which states are due. Any other call of a trigger counts among the <see cref="RunningCalls"/>.
/// </summary>
/// <remarks>The check costs a round trip to a majority. It is left out where the etag of the activation already prevents that write.</remarks>
/// <param name="services">Has the routes to the groups, which a silo with a wrong declaration lacks.</param>
internal sealed class DeletedStateFilter(RunningCalls running, IServiceProvider services) : IIncomingGrainCallFilter
{
    /// <summary>Its value in the request context is <c>format | trigger | source | group | key of the grain</c>.</summary>
    private const string Marker = "replication-trigger";

    private DataRoutes Routes => field ??= services.GetRequiredService<DataRoutes>();

    /// <summary>Marks the calls that the present async method makes from now on.</summary>
    public static void MarkCalls(string trigger, StateSource source, GrainId grain, string group) =>
        RequestContext.Set(Marker, FieldWriter.Record().Text(trigger).Rest(source.Key).Text(group).Rest(grain.Key.AsSpan()).ToArray());

    /// <inheritdoc/>
    public Task Invoke(IIncomingGrainCallContext context) =>
        RequestContext.Get(Marker) is byte[] marker ? InvokeMarkedAsync(context, marker) : context.Invoke();

    /// <remarks>
    /// The marker travels on with the calls that a grain makes in its activation, or on a silo without this filter. So it counts
    /// only for its own grain, and only in a call from outside a grain.
    /// </remarks>
    private async Task InvokeMarkedAsync(IIncomingGrainCallContext context, byte[] marker)
    {
        RequestContext.Remove(Marker);
        var (trigger, source, group, grain) = Read(marker);
        var isOfTrigger = context.TargetId == grain && context.SourceId is { } caller && caller.IsClient();
        if (!isOfTrigger)
        {
            await context.Invoke().ConfigureAwait(true);
            return;
        }

        var isSafe = HeldState.CannotRevive(context.TargetContext, source.Provider, source.StateName);
        if (isSafe || await ExistsAsync(source, group, grain).ConfigureAwait(true))
            await running.InvokeAsync(trigger, context).ConfigureAwait(true);
        else
            context.Response = Response.Completed;
    }

    private static (string Trigger, StateSource Source, string Group, GrainId Grain) Read(byte[] marker)
    {
        var reader = FieldReader.Record(marker);
        var trigger = reader.Text();
        var source = StateSource.Read(ref reader);
        var group = reader.Text();
        return (trigger, source, group, new(source.GrainType, new IdSpan(reader.Rest().ToArray())));
    }

    /// <summary>Reads linearizably, without the value. Unlike a single read, a scan also reaches a shard on another silo.</summary>
    private async Task<bool> ExistsAsync(StateSource source, string group, GrainId grain)
    {
        var scan = new RecordScan(source.Layout.Table, [RecordRange.Key(source.KeyOf(grain.Key.AsSpan()))])
        {
            ValuesAfter = RecordScan.NoValues,
            SmallBytes = source.Layout.Tombstone.Length,
            Subject = source.Sample,
        };
        var page = await Routes.ClientOf(group).ScanAsync(scan, CancellationToken.None).FirstAsync().ConfigureAwait(false);
        return page.Records is [var record] && !source.Layout.IsCleared(record.Value);
    }
}
