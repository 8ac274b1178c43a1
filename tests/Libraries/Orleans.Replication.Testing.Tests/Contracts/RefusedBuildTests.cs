using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.TestSupport;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// The class of a state becomes a record, so the second build reads no stored player. If that build stored a new player,
/// neither build would read all of them. The grain classes are private, so that only these silos have them.
/// </summary>
[Trait("Takes", "medium")]
public sealed class RefusedBuildTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    internal interface IPlayer : IGrainWithStringKey
    {
        Task SignUp(int gold);

        Task<int?> Gold();
    }

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_second_build_does_not_start_and_the_first_reads_all_players(bool isFirstRefusing)
    {
        // The first build stops right after its only write.
        await RunAsync<FirstBuild>(isFirstRefusing, grains => grains.GetGrain<IPlayer>("ann").SignUp(500));

        var refusal = await Assert.ThrowsAsync<ReplicationConfigurationException>(() =>
            RunAsync<SecondBuild>(refuses: true, grains => grains.GetGrain<IPlayer>("bob").SignUp(20)));

        Assert.Contains("has changed between a class and a record", refusal.Message, StringComparison.Ordinal);
        await RunAsync<FirstBuild>(isFirstRefusing, async grains =>
        {
            Assert.Equal(500, await grains.GetGrain<IPlayer>("ann").Gold());
            Assert.Null(await grains.GetGrain<IPlayer>("bob").Gold());
        });
    }

    private async Task RunAsync<TGrain>(bool refuses, Func<IGrainFactory, Task> use)
    {
        var ports = FreePorts.Take(2);
        using var host = TestHosts.Silo(silo => silo
            .UseLocalhostClustering(ports[0], ports[1])
            .FoundFreely()
            .AddRaftReplication(options =>
            {
                options.DataDirectory = _folder.FullName;
                options.RefuseBreakingChanges = refuses;
            })
            .AddRaftGrainStorageAsDefault(options => options.UseBinarySerializer = true)
            .Services.PostConfigure<GrainTypeOptions>(types =>
            {
                types.Classes.RemoveWhere(type => type.Assembly == typeof(TGrain).Assembly);
                types.Classes.Add(typeof(TGrain));
            }));
        await host.StartAsync();
        try
        {
            await use(host.Services.GetRequiredService<IGrainFactory>());
        }
        finally
        {
            await host.StopAsync();
        }
    }

    [GenerateSerializer]
    internal sealed class PlayerClass
    {
        [Id(0)] public int Gold { get; set; }
    }

    [GenerateSerializer]
    internal sealed record PlayerRecord
    {
        [Id(0)] public int Gold { get; set; }
    }

    [GrainType("refused-player")]
    private sealed class FirstBuild([PersistentState("player")] IPersistentState<PlayerClass> player) : Grain, IPlayer
    {
        public Task SignUp(int gold)
        {
            player.State.Gold = gold;
            return player.WriteStateAsync();
        }

        public Task<int?> Gold() => Task.FromResult<int?>(player.RecordExists ? player.State.Gold : null);
    }

    [GrainType("refused-player")]
    private sealed class SecondBuild([PersistentState("player")] IPersistentState<PlayerRecord> player) : Grain, IPlayer
    {
        public Task SignUp(int gold)
        {
            player.State.Gold = gold;
            return player.WriteStateAsync();
        }

        public Task<int?> Gold() => Task.FromResult<int?>(player.RecordExists ? player.State.Gold : null);
    }
}
