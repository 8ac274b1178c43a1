using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Hosting;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>The former silo is in the same process, as in a test cluster. So its grains can outlive its lock (SAFETY 37).</summary>
[Trait("Takes", "medium")]
public sealed class FormerLeaseTests
{
    [Fact]
    public async Task A_silo_that_was_killed_in_this_process_loses_its_lease_to_the_next_one()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux() || OperatingSystem.IsWindows(), "Locks have no identity on this system.");
        await using var silos = await TestSilos.CreateAsync(1, WithLongLease);
        await LeaseLink.ActivateAsync(silos.Services(0));
        var former = silos.Address(0);
        var formerLink = LeaseLink.Of(silos.Services(0));
        var formerLease = formerLink.Lease;

        // The former silo cannot give its lease back.
        formerLink.IsCut = true;
        await silos.KillAsync(0);
        await silos.RestartAsync(0);
        await LeaseLink.ActivateAsync(silos.Services(0));

        Assert.False(formerLease.IsValid);
        Assert.True(LeaseLink.Of(silos.Services(0)).Lease.HasEnded(former, 0));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_next_silo_reports_a_release_only_if_the_former_one_has_kept_its_lease(bool keepsLease)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux() || OperatingSystem.IsWindows(), "Locks have no identity on this system.");
        using var log = new OrdinaryCodeTests.Entries();
        await using var silos = await TestSilos.CreateAsync(1, silo => WithLongLease(silo.ConfigureLogging(
            logging => logging.AddProvider(log).AddFilter<OrdinaryCodeTests.Entries>(null, LogLevel.Information))));
        await LeaseLink.ActivateAsync(silos.Services(0));

        LeaseLink.Of(silos.Services(0)).IsCut = keepsLease;
        if (keepsLease)
            await silos.KillAsync(0);
        await silos.RestartAsync(0);
        await LeaseLink.ActivateAsync(silos.Services(0));

        Assert.Equal(keepsLease, log.Of(LogLevel.Information, "Its activation lease was released").Any());
    }

    [Fact]
    public async Task A_lease_is_invalid_once_the_folder_is_unlocked()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux() || OperatingSystem.IsWindows(), "Locks have no identity on this system.");
        await using var silos = await TestSilos.CreateAsync(1, WithLongLease);
        await LeaseLink.ActivateAsync(silos.Services(0));
        var lease = LeaseLink.Of(silos.Services(0)).Lease;
        Assert.True(lease.IsValid);

        // As when the services are disposed without a stop.
        await silos.Services(0).GetRequiredService<ReplicationHost>().DisposeAsync();

        using var next = GroupFolder.TakeLock(Path.Combine(silos.Folder(0), "log"));
        Assert.False(lease.IsValid);
        await silos.KillAsync(0);
    }

    private static void WithLongLease(ISiloBuilder silo)
    {
        LeaseLink.AddTo(silo);
        silo.Configure<RaftReplicationOptions>(options => options.ActivationLease = LeaseHolder.MaxLength);
    }
}
