using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Hosting;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>The build that a silo reports, and how it is shown. The scenarios in <c>SiloBuilds</c> run the tool.</summary>
public sealed class LocalBuildTests
{
    private const string Commit = "0123456789abcdef0123456789abcdef01234567";

    [Theory]
    [InlineData(null, null)]
    [InlineData("1.2.3-beta.4", "1.2.3-beta.4")]
    [InlineData($"1.2.3+{Commit}", "1.2.3+01234567")]
    [InlineData($"1.2.3+build.7.{Commit}", "1.2.3+build.7.01234567")]
    [InlineData($"1.2.3+{Commit}0123456789abcdef01234567-dirty", "1.2.3+01234567-dirty")]
    [InlineData("1.2.3+20270103093805", "1.2.3+20270103093805")]
    [InlineData("1\n\u001b[2J", @"1\u000a\u001b[2J")]
    public void A_version_is_shown_on_one_line_with_a_short_commit(string? version, string? shown)
    {
        var silo = Show(version);
        Assert.Equal(shown, silo.Application);
        Assert.Equal(version, silo.ApplicationVersion);
    }

    [Fact]
    public void A_long_version_is_cut_and_keeps_its_commit()
    {
        var silo = Show($"1.0.0-{new string('x', 100_000)}+{Commit}");
        Assert.Equal(LocalBuild.MaxVersionLength, silo.ApplicationVersion!.Length);
        Assert.Matches(@"^1\.0\.0-x+…x+\+01234567$", silo.Application);
    }

    [Fact]
    public void A_silo_of_an_earlier_release_has_an_unknown_build() =>
        Assert.Equal(new("old", "peer", null, null, null, IsSilent: false), ShownSilo.Of(new() { Name = "old", PeerId = "peer" }));

    [Fact]
    public async Task A_silo_reports_its_assemblies_and_the_time_of_its_start()
    {
        using var folder = new TestFolder();
        var time = new ShiftedTime();
        time.Shift(TimeSpan.FromSeconds(20));
        var before = time.GetUtcNow();
        await using var silo = TestSilo.CreateAlone(builder => builder
            .AddRaftReplication(options => options.DataDirectory = folder.Path)
            .ConfigureServices(services => services.AddSingleton<TimeProvider>(time)));
        await silo.StartAsync();
        var after = time.GetUtcNow();
        time.Shift(TimeSpan.FromSeconds(1));

        var overview = await silo.Services.GetRequiredService<ISiloOverview>()
            .DescribeAsync(new OverviewRequest { WithSilos = true }, TestContext.Current.CancellationToken);
        var shown = ShownSilo.Of(Assert.Single(overview.Silos));
        Assert.Equal(silo.Replication.PeerId, shown.PeerId);
        Assert.Equal(VersionOf(Assembly.GetEntryAssembly()!), shown.ApplicationVersion);
        Assert.Equal(VersionOf(typeof(IReplicationHost).Assembly), shown.LibraryVersion);
        Assert.InRange(shown.Started!.Value, before, after);
    }

    private static ShownSilo Show(string? version) =>
        ShownSilo.Of(new() { Build = new LocalBuild(version, "1.0.0", DateTimeOffset.UnixEpoch).Describe() });

    private static string VersionOf(Assembly assembly) =>
        assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;
}
