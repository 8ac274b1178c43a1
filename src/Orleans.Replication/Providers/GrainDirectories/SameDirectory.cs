using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Stops a starting silo that differs from the active silos in whether the Raft directory is its default, or in the directory of a
/// grain class. Each of the two directories would activate its own copy of a grain.
/// </summary>
/// <remarks>
/// In the Raft membership table, the row of a silo has its directory from the insert on, and the check reads the table later. So of
/// two silos that start together, at least one sees the other. A row without that mark is judged by the manifest of its silo.
/// </remarks>
internal sealed class SameDirectory(
    IServiceProvider services, DirectoryChoice choice, IMembershipTable table, IClusterMembershipService membership,
    IClusterManifestProvider manifests, ILocalSiloDetails self, IOptions<ClusterMembershipOptions> options, [SiloClock] TimeProvider time)
    : ILifecycleParticipant<ISiloLifecycle>
{
    private const string Property = "replication-default-directory";
    private const string Raft = "raft";
    private const string Other = "other";

    /// <summary>In the field <c>FaultZone</c> of a row: no grain class of the silo names a directory.</summary>
    private const int AllClassesDefault = 1;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    public static void AddTo(IServiceCollection services)
    {
        DirectoryChoice.Of(services);
        services.AddSingleton<IGrainPropertiesProvider, Report>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, SameDirectory>();
    }

    /// <summary>Writes the directory into the new row of this silo. Orleans does not use these fields, and keeps them at each update.</summary>
    public static void Mark(MembershipEntry row, IServiceProvider services)
    {
        if (!row.SiloAddress.Equals(services.GetRequiredService<ILocalSiloDetails>().SiloAddress))
            return;
        row.UpdateZone = (int)services.GetRequiredService<DirectoryChoice>().FindDefault(services);
        var manifest = services.GetRequiredService<IClusterManifestProvider>().LocalGrainManifest;
        row.FaultZone = ClassDirectories.AreAllDefault(manifest) ? AllClassesDefault : 0;
    }

    public void Participate(ISiloLifecycle observer) =>
        observer.Subscribe(nameof(SameDirectory), ReplicationStages.AfterValidation, CheckAsync);

    private static string Describe(DefaultDirectory own, MembershipEntry other)
    {
        var silo = $"silo {other.SiloName} ({other.SiloAddress})";
        var difference = own == DefaultDirectory.Raft
            ? $"This silo has the Raft grain directory as its default, and {silo} has another."
            : $"The Raft grain directory is the default of {silo}, but not of this silo.";
        var toJoin = own == DefaultDirectory.Raft
            ? "To join now, keep the directory of the running silos: call UseRaftClustering(options => options.UseRaftDirectory = false), "
                + "and do not call UseRaftGrainDirectoryAsDefault()."
            : "To join now, remove UseRaftDirectory = false and your own default directory, or call UseRaftGrainDirectoryAsDefault().";
        return $"{difference} Grains would be active twice. To change the directory, stop all silos once, and then start them. {toJoin}";
    }

    private async Task CheckAsync(CancellationToken cancellationToken)
    {
        var own = choice.FindDefault(services);
        if (own == DefaultDirectory.Unknown)
            return;

        var start = time.GetTimestamp();
        while (true)
        {
            Exception? failure = null;
            try
            {
                if (await TryCompareAsync(own, cancellationToken).ConfigureAwait(false))
                    return;
            }
            catch (Exception error) when (error is not ReplicationConfigurationException && !cancellationToken.IsCancellationRequested)
            {
                // The table may be of any provider. Orleans retries its errors for the same time.
                failure = error;
            }

            if (time.GetElapsedTime(start) > options.Value.MaxJoinAttemptTime)
                throw new ReplicationUnavailableException("This silo could not read the grain directory of each active silo.", failure);
            await Task.Delay(RetryDelay, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <returns>False if the manifest of an active silo has not arrived.</returns>
    /// <exception cref="ReplicationConfigurationException">Another silo differs.</exception>
    private async Task<bool> TryCompareAsync(DefaultDirectory own, CancellationToken cancellationToken)
    {
        var rows = await table.ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var others = rows.Members.Select(row => row.Item1).Where(row => !row.SiloAddress.Equals(self.SiloAddress)).ToList();
        var active = others.Where(row => row.Status == SiloStatus.Active).Select(WithDirectory).ToList();
        if (active.Exists(silo => silo.Directory is null) || !active.TrueForAll(silo => TryCompareClasses(silo.Row)))
        {
            await membership.Refresh(new(rows.Version.Version), cancellationToken).ConfigureAwait(false);
            return false;
        }

        // Beside an active silo that agrees, a joining silo that differs is refused by its own check.
        var oldest = time.GetUtcNow().UtcDateTime - options.Value.MaxJoinAttemptTime;
        var joining = others.Where(row => row.Status == SiloStatus.Joining && row.IAmAliveTime > oldest).Select(WithDirectory);
        var rivals = active.Exists(silo => silo.Directory == own) ? active : active.Concat(joining);
        var opposite = own == DefaultDirectory.Raft ? DefaultDirectory.Other : DefaultDirectory.Raft;
        if (rivals.FirstOrDefault(silo => silo.Directory == opposite).Row is { } other)
            throw new ReplicationConfigurationException(Describe(own, other));
        return true;
    }

    /// <returns>False if the comparison needs the manifest of the other silo, and that has not arrived.</returns>
    /// <exception cref="ReplicationConfigurationException">A grain class has another directory there.</exception>
    private bool TryCompareClasses(MembershipEntry other)
    {
        var own = manifests.LocalGrainManifest;
        if (other.FaultZone == AllClassesDefault && ClassDirectories.AreAllDefault(own))
            return true;
        if (!manifests.Current.Silos.TryGetValue(other.SiloAddress, out var manifest))
            return false;
        if (ClassDirectories.FindChange(own, manifest, name => choice.Uses(name, services)) is not { } change)
            return true;
        throw new ReplicationConfigurationException(
            $"{change} on silo {other.SiloName} ({other.SiloAddress}). Grains would be active twice. To change the directory, stop all "
            + "silos once, and then start them. To join now, give the class its former [GrainDirectory].");
    }

    private (MembershipEntry Row, DefaultDirectory? Directory) WithDirectory(MembershipEntry row) => (row, FindDirectory(row));

    /// <returns>Null if the row has no mark, and the manifest has not arrived.</returns>
    private DefaultDirectory? FindDirectory(MembershipEntry row)
    {
        if ((DefaultDirectory)row.UpdateZone is (DefaultDirectory.Raft or DefaultDirectory.Other) and var mark)
            return mark;
        if (!manifests.Current.Silos.TryGetValue(row.SiloAddress, out var manifest))
            return null;
        return SiloProperties.Find(manifest, Property) switch
        {
            Raft => DefaultDirectory.Raft,
            Other => DefaultDirectory.Other,
            _ => DefaultDirectory.Unknown,
        };
    }

    /// <summary>Publishes the directory in the manifest of this silo.</summary>
    private sealed class Report(DirectoryChoice choice, IServiceProvider services) : SiloProperties
    {
        protected override void Publish(Dictionary<string, string> properties)
        {
            var own = choice.FindDefault(services);
            if (own != DefaultDirectory.Unknown)
                properties[Property] = own == DefaultDirectory.Raft ? Raft : Other;
        }
    }
}
