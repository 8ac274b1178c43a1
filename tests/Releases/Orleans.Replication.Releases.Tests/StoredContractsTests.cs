using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Testing;
using Orleans.Replication.Testing.Contracts;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Opens the contracts that <see cref="Lamps"/> describes. A failure means that an upgrade of this library refuses a build
/// that has served, or forgets what the records may contain.
/// </summary>
[Trait("Takes", "medium")]
public sealed class StoredContractsTests
{
    private const string ReusedId = "has the place of the removed member 'Colour'";

    public static TheoryData<string> Releases =>
        [.. ReleaseData.Formats.Where(release => release.Value >= 8).Select(release => release.Key)];

    private static Action<ISiloBuilder> BuildWithReusedId => silo => Lamps.AddSecondBuild(silo, typeof(ReusingLampGrain));

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Both_builds_that_have_served_start_without_an_entry_and_read_their_states(string release)
    {
        using var stored = new ReleaseData(release);

        // The folder has its own list of the builds. Without that list, only the cluster can recognize them.
        var ofFolder = Path.Combine(stored[Lamps.DataFolder], "contracts");
        Assert.True(File.Exists(ofFolder));
        File.Delete(ofFolder);

        await RunAsync(stored, Lamps.SecondBuild, async services =>
        {
            Assert.Equal("hall 40 W, 1250 ct", await services.Lamp("hall").Describe());
            Assert.Equal("desk 9 W, 500 ct", await services.Lamp("desk").Describe());
            Assert.Empty(services.GetRequiredService<ContractCheck>().OpenBreaks);
        });
        await RunAsync(stored, Lamps.FirstBuild, async services =>
            Assert.Equal("hall red 40 W, 15 min, 1250 ct", await services.Lamp("hall").Describe()));
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task The_cluster_refuses_a_build_that_uses_the_id_of_a_retired_member(string release)
    {
        using var stored = new ReleaseData(release);

        var refusal = await Assert.ThrowsAsync<ReplicationConfigurationException>(() =>
            RunAsync(stored, BuildWithReusedId, _ => Task.CompletedTask));

        Assert.Contains(ReusedId, refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public void The_checked_in_file_passes_in_ci_and_still_knows_the_retired_member(string release)
    {
        using var stored = new ReleaseData(release);
        var file = new ContractFile(stored[Lamps.ContractsFile], mayWrite: false);

        Assert.Empty(StateContracts.Verify(Lamps.SecondBuild, file));
        var refusal = Assert.Throws<ReplicationConfigurationException>(() => StateContracts.Verify(BuildWithReusedId, file));

        Assert.Contains(ReusedId, refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task After_an_upgrade_with_unchanged_classes_the_next_build_may_not_drop_the_credit(string release)
    {
        using var stored = new ReleaseData(release);
        await RunAsync(stored, Lamps.SecondBuild, _ => Task.CompletedTask);

        var refusal = await Assert.ThrowsAsync<ReplicationConfigurationException>(() =>
            RunAsync(stored, BuildWithMeter<DecimalMeter>, _ => Task.CompletedTask));

        Assert.Contains("'DecimalMeter.CreditCents' is gone", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>The former build may have marked the member. Its contract does not show that.</summary>
    [Fact]
    public async Task A_contract_without_marks_keeps_the_rule_of_its_release()
    {
        using var stored = new ReleaseData("74a51d3");
        var file = new ContractFile(stored[Lamps.ContractsFile], mayWrite: true);

        StateContracts.Verify(BuildWithMeter<DecimalMeter>, file);
        await RunAsync(stored, BuildWithMeter<DecimalMeter>, services =>
        {
            Assert.Empty(services.GetRequiredService<ContractCheck>().OpenBreaks);
            return Task.CompletedTask;
        });
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task A_mark_lets_the_next_build_drop_the_member(string release)
    {
        using var stored = new ReleaseData(release);
        var file = new ContractFile(stored[Lamps.ContractsFile], mayWrite: true);

        foreach (var build in (Action<ISiloBuilder>[])[BuildWithMeter<MarkedMeter>, BuildWithMeter<DecimalMeter>])
        {
            StateContracts.Verify(build, file);
            await RunAsync(stored, build, _ => Task.CompletedTask);
        }

        Assert.Contains("retired member CreditCents int", File.ReadAllText(stored[Lamps.ContractsFile]), StringComparison.Ordinal);
    }

    private static void BuildWithMeter<TMeter>(ISiloBuilder silo)
    {
        Type[] meters = [typeof(PrepaidMeter), typeof(MarkedMeter), typeof(DecimalMeter)];
        Type[] grains = [typeof(MarkedMeterGrain), typeof(DecimalMeterGrain)];
        Lamps.AddSecondBuild(silo, grains.Single(grain => grain.IsAssignableTo(typeof(MeterGrain<TMeter>))));
        foreach (var former in meters.TakeWhile(meter => meter != typeof(TMeter)))
            silo.AddRaftFormerTypeName(former.FullName!, typeof(TMeter));
    }

    private static Task RunAsync(ReleaseData stored, Action<ISiloBuilder> build, Func<IServiceProvider, Task> use) =>
        Lamps.RunAsync(stored[Lamps.DataFolder], FreePorts.Take(Lamps.PortCount), build, use);

    [GenerateSerializer]
    internal sealed class LampInRoom
    {
        [Id(0)] public string? Name { get; set; }

        [Id(1)] public string? Room { get; set; }

        [Id(2)] public int Watts { get; set; }
    }

    [GenerateSerializer]
    internal sealed class MarkedMeter
    {
        [Id(0), Obsolete("The next build drops it.")] public int CreditCents { get; set; }
    }

    [GenerateSerializer]
    internal sealed class DecimalMeter
    {
        [Id(0)] public decimal Credit { get; set; }
    }

    private abstract class MeterGrain<TMeter>(IPersistentState<TMeter> meter) : Grain, ILampGrain
    {
        public Task Install() => meter.WriteStateAsync();

        public Task<string> Describe() => Task.FromResult($"{meter.State}");
    }

    [GrainType(Lamps.GrainType)]
    private sealed class MarkedMeterGrain([PersistentState("meter")] IPersistentState<MarkedMeter> meter)
        : MeterGrain<MarkedMeter>(meter);

    [GrainType(Lamps.GrainType)]
    private sealed class DecimalMeterGrain([PersistentState("meter")] IPersistentState<DecimalMeter> meter) : MeterGrain<DecimalMeter>(meter);

    [GrainType(Lamps.GrainType)]
    private sealed class ReusingLampGrain([PersistentState("lamp", Lamps.Binary)] IPersistentState<LampInRoom> lamp)
        : Grain, ILampGrain
    {
        public Task Install() => lamp.WriteStateAsync();

        public Task<string> Describe() => Task.FromResult($"{lamp.State.Name} in {lamp.State.Room}");
    }
}
