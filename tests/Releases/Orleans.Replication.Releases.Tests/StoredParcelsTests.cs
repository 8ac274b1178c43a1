using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.TestSupport;

namespace Orleans.Replication.Releases.Tests;

/// <summary>Opens the data that <see cref="Parcels"/> describes.</summary>
[Trait("Takes", "medium")]
public sealed class StoredParcelsTests
{
    private const string FirstRelease = "e18014a";

    private readonly int[] _ports = FreePorts.Take(Parcels.PortCount);

    public static TheoryData<string> Releases => [.. ReleaseData.Formats.Keys.SkipWhile(release => release != FirstRelease)];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_waiting_calls_are_made_and_the_labels_stay_unique(string release)
    {
        using var stored = new ReleaseData(release);

        await CreateVoter(stored[Parcels.VoterFolder], Parcels.AddBuild).RunAsync(RequireWholeAsync);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_files_that_were_set_aside_can_be_recovered(string release)
    {
        using var stored = new ReleaseData(release);

        await Tool.SucceedAsync(["recover", "--data", stored[Parcels.SetAsideFolder], "--all", "--i-accept-data-loss"]);

        await CreateVoter(stored[Parcels.SetAsideFolder], Parcels.AddBuild).RunAsync(RequireWholeAsync);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_removed_silo_deletes_those_files_when_it_has_caught_up(string release)
    {
        using var stored = new ReleaseData(release);
        Assert.True(Directory.Exists(stored[Parcels.SetAsideFolder]));

        await CreateVoter(stored[Parcels.VoterFolder], Parcels.AddBuild).RunAsync(_ =>
            Parcels.CreateSilo(stored[Parcels.RemovedFolder], _ports, isVoter: false, Parcels.AddBuild).RunAsync(_ =>
                Eventually.TrueAsync("the deletion of the files", () => !Directory.Exists(stored[Parcels.SetAsideFolder]))));
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_marked_member_can_be_removed_only_when_the_waiting_calls_are_given_up(string release)
    {
        using var stored = new ReleaseData(release);

        var refusal = await Assert.ThrowsAsync<ReplicationConfigurationException>(() =>
            CreateVoter(stored[Parcels.VoterFolder], AddMetricBuild).RunAsync(_ => Task.CompletedTask));
        Assert.Contains("lacks the trigger", refusal.Message, StringComparison.Ordinal);

        var silo = CreateVoter(stored[Parcels.VoterFolder], build => AddMetricBuild(
            build.Configure<RaftReplicationOptions>(options => options.CatalogChanges = ["trigger/notices", "trigger/return"])));
        await silo.RunAsync(async services => Assert.Equal("label-ann", await services.Parcel("ann").GetLabel()));
    }

    private static async Task RequireWholeAsync(IServiceProvider services)
    {
        var sent = services.GetRequiredService<SentNotices>();
        await Eventually.TrueAsync("the notices", () => sent.Count >= Parcels.Keys.Length);
        Assert.Equal(Parcels.Keys.Select(key => $"label-{key} is on its way"), sent.Order(StringComparer.Ordinal));

        var later = await services.GetRequiredService<IStateIndexes>().QueryAsync(Parcels.ReturnInTime.Waiting, new(), Cancelled);
        Assert.Equal(Parcels.Keys.Select(_ => Parcels.Deadline), later.Hits.Select(hit => hit.Key));

        var refusal = await Assert.ThrowsAsync<DuplicateKeyException>(() => services.Parcel("dee").Register("label-ann"));
        Assert.Equal(Parcels.ByLabel.Name, refusal.Index);
    }

    /// <summary>Removes the marked member and adds another. Without the mark, that would look like a rename.</summary>
    private static void AddMetricBuild(ISiloBuilder silo)
    {
        Parcels.Host(silo, typeof(MetricParcelGrain));
        silo.AddRaftFormerTypeName(typeof(Parcel).FullName!, typeof(MetricParcel));
    }

    private IHost CreateVoter(string data, Action<ISiloBuilder> build) => Parcels.CreateSilo(data, _ports, isVoter: true, build);

    [GenerateSerializer]
    internal sealed class MetricParcel
    {
        [Id(0)] public string? Label { get; set; }

        [Id(1)] public List<string> Notices { get; set; } = [];

        [Id(2)] public DateTimeOffset? ReturnAt { get; set; }

        [Id(4)] public int Grams { get; set; }
    }

    [GrainType(Parcels.GrainType)]
    private sealed class MetricParcelGrain([PersistentState(Parcels.State)] IPersistentState<MetricParcel> parcel) : Grain, IParcelGrain
    {
        public Task Register(string label) => throw new NotSupportedException();

        public Task Send() => throw new NotSupportedException();

        public Task<string?> GetLabel() => Task.FromResult(parcel.State.Label);
    }
}
