using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>Keeps the reminders equal in any other <see cref="IReminderTable"/>. That includes removing those that only it has.</summary>
internal sealed class ReminderMigrationOut(IServiceProvider services, OtherReminderTable target, StoreMoveOptions options)
    : MigrationOut<ReminderId>(services, DataNames.Reminders, options), IMigrationOut, IDisposable
{
    private readonly RaftReminderTable _own = ReminderMigrations.TableOf(
        services, services.GetRequiredService<IOptions<ClusterOptions>>().Value.ServiceId);

    /// <summary>Makes the target follow a change of a reminder.</summary>
    public Task FollowAsync(ReminderId reminder, CancellationToken cancellationToken) =>
        FollowAsync(() => CopyAsync(reminder, cancellationToken), cancellationToken);

    public Task FollowAsync(GrainId grain, string name, CancellationToken cancellationToken) =>
        FollowAsync(new ReminderId(grain, name), cancellationToken);

    public override async Task RunAsync(MigrationPass pass, CancellationToken cancellationToken)
    {
        List<(ReminderId, string)> suspects = [];
        for (var slice = pass.Cursor.Length == 0 ? 0 : int.Parse(pass.Cursor, CultureInfo.InvariantCulture);
            slice < OtherReminderTable.Slices; slice++)
        {
            var (begin, end) = OtherReminderTable.RangeOf(slice);
            var theirs = ((await target.UseAsync(table => table.ReadRows(begin, end), cancellationToken).ConfigureAwait(false))?.Reminders ?? [])
                .DistinctBy(ReminderId.Of).ToDictionary(ReminderId.Of);
            var ours = (await _own.ReadRows(begin, end, cancellationToken).ConfigureAwait(false)).Reminders.ToDictionary(ReminderId.Of);
            var different = ours.Keys.Union(theirs.Keys)
                .Where(reminder => !OtherReminderTable.AreSame(ours.GetValueOrDefault(reminder), theirs.GetValueOrDefault(reminder)));
            await VisitAsync(different, suspects, pass, cancellationToken).ConfigureAwait(false);
            await pass.AdvanceAsync(ours.Count, (slice + 1).ToString(CultureInfo.InvariantCulture), cancellationToken).ConfigureAwait(false);
        }

        await FinishAsync(suspects, pass, cancellationToken).ConfigureAwait(false);
    }

    public void Dispose() => target.Dispose();

    protected override async Task<string?> CompareAsync(ReminderId key, CancellationToken cancellationToken)
    {
        var (ours, theirs) = await ReadAsync(key, cancellationToken).ConfigureAwait(false);
        return OtherReminderTable.AreSame(ours, theirs) ? null : ours?.ETag ?? "";
    }

    /// <remarks>An upsert has no condition. So the last of two copies must notice that it has written an old value.</remarks>
    protected override async Task CopyAsync(ReminderId key, CancellationToken cancellationToken)
    {
        for (var attempt = 0; attempt < MaxCopies; attempt++)
        {
            var (ours, theirs) = await ReadAsync(key, cancellationToken).ConfigureAwait(false);
            if (OtherReminderTable.AreSame(ours, theirs))
                return;
            var isWritten = ours is null
                ? await target.UseAsync(table => table.RemoveRow(key.Grain, key.Name, theirs!.ETag!), cancellationToken).ConfigureAwait(false)
                : await target.UseAsync(
                    table => table.UpsertRow(new()
                    {
                        GrainId = key.Grain,
                        ReminderName = key.Name,
                        StartAt = ours.StartAt,
                        Period = ours.Period,
                        ETag = theirs?.ETag,
                    }),
                    cancellationToken).ConfigureAwait(false) is not null;
            if (isWritten && (await _own.ReadRow(key.Grain, key.Name, cancellationToken).ConfigureAwait(false))?.ETag == ours?.ETag)
                return;
        }

        throw new IOException($"The {key} has changed during each of {MaxCopies} attempts to copy it.");
    }

    private async Task<(ReminderEntry? Ours, ReminderEntry? Theirs)> ReadAsync(ReminderId key, CancellationToken cancellationToken)
    {
        var theirs = await target.UseAsync(table => table.ReadRow(key.Grain, key.Name), cancellationToken).ConfigureAwait(false);
        return (await _own.ReadRow(key.Grain, key.Name, cancellationToken).ConfigureAwait(false), theirs);
    }
}
