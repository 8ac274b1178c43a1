using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>A grain with data becomes a replicated grain, and goes back, by the steps of the manual.</summary>
[Trait("Takes", "long")]
public sealed class KindChangeTests
{
    public interface IBonusGrain : IGrainWithStringKey
    {
        Task Set(int? points);

        Task<string> Read();
    }

    [Fact]
    public async Task States_move_from_grain_storage_to_replicated_states_and_back()
    {
        await using var silo = new DataSilo(shards: 0) { More = Deploy(typeof(Ordinary)) };
        await silo.StartAsync();
        await Task.WhenAll(Grain("kept").Set(9), Grain("cleared").Set(1), Grain("later cleared").Set(2));
        await Grain("cleared").Set(null);
        var stored = await ExportAsync("storage/plain");

        silo.More = Deploy(typeof(Everywhere));
        var refusal = await Assert.ThrowsAsync<ReplicationConfigurationException>(silo.RestartAsync);
        Assert.Contains("import FILE --map storage/plain=states/default", refusal.Message, StringComparison.Ordinal);
        silo.More = Deploy(typeof(Everywhere), "grain/bonus/bonus@1");
        await silo.RestartAsync();
        await RefuseAsync(stored, "cannot be converted", line => line["partial"] = true);
        await RefuseAsync(stored, "Pionts", line => line["value"]!["Pionts"] = 1);
        await silo.SucceedAsync("import", stored, "--map", "storage/plain=states/default");
        Assert.Equal(["9 gold", "0 ", "2 gold"], await ReadAllAsync());

        await Task.WhenAll(Grain("kept").Set(10), Grain("later cleared").Set(null));
        var replicated = await ExportAsync("states/default");
        silo.More = Deploy(typeof(Ordinary), "grain/bonus/bonus@2");
        await silo.RestartAsync();

        // The former records are still there. The group may not have heard yet that they count again.
        Assert.Equal("9 gold", await Grain("kept").Read());
        var stale = Assert.Single(await silo.LinesAsync("later"));
        await silo.SucceedAsync("state", "delete", "bonus/later cleared", "bonus", "--etag", $"{stale["etag"]}");
        await silo.SucceedAsync("import", replicated, "--map", "states/default=storage/plain", "--overwrite");
        Assert.Equal(["10 gold", "0 ", "0 "], await ReadAllAsync());

        IBonusGrain Grain(string key) => silo.Grains.GetGrain<IBonusGrain>(key);

        Task<string[]> ReadAllAsync() =>
            Task.WhenAll(Grain("kept").Read(), Grain("cleared").Read(), Grain("later cleared").Read());

        async Task<string> ExportAsync(string provider)
        {
            var path = silo.NewPath();
            await silo.SucceedAsync("export", path, "--type", "bonus", "--provider", provider);
            return path;
        }

        async Task RefuseAsync(string export, string message, Action<JsonNode> edit)
        {
            var line = JsonNode.Parse(
                (await File.ReadAllLinesAsync(export)).First(text => text.Contains("/kept", StringComparison.Ordinal)))!;
            edit(line);
            await silo.FailAsync(2, message, "import", silo.Save(line.ToJsonString()), "--map", "storage/plain=states/default");
        }
    }

    [Fact]
    public async Task A_kept_member_is_not_dropped_by_an_import_into_another_kind()
    {
        await using var silo = new DataSilo(shards: 0);
        var line = await ExportAfterAsync(silo, typeof(Levelled));
        await RestartAsync(silo, typeof(Ordinary), "grain/bonus/bonus@1");
        string[] import = ["import", silo.Save(line.ToJsonString()), "--map", "states/default=storage/plain"];

        await silo.FailAsync(2, "--unchecked", import);
        await silo.SucceedAsync([.. import, "--unchecked"]);

        Assert.Equal("9 gold", await silo.Grains.GetGrain<IBonusGrain>("kept").Read());
    }

    [Fact]
    public async Task A_kept_member_is_not_dropped_by_an_edit_that_is_put_through_the_build_with_that_member()
    {
        await using var silo = new DataSilo(shards: 0);
        var line = await ExportAfterAsync(silo, typeof(Levelled));
        await RestartAsync(silo, typeof(Levelled));
        var grain = silo.Grains.GetGrain<IBonusGrain>("kept");
        await silo.SucceedAsync("import", silo.Save(line.ToJsonString()), "--overwrite");
        line["value"]!["Points"] = 10;
        string[] import = ["import", silo.Save(line.ToJsonString()), "--overwrite"];

        await silo.FailAsync(2, "an edit would lose", import);

        Assert.Equal("9 level 3", await grain.Read());
        await silo.SucceedAsync([.. import, "--unchecked"]);
        Assert.Equal("10 level 0", await grain.Read());
    }

    [Fact]
    public async Task A_member_that_was_removed_on_purpose_refuses_no_edit()
    {
        await using var silo = new DataSilo(shards: 0);
        var line = await ExportAfterAsync(silo, typeof(Retiring), first: typeof(Levelled));
        line["value"]!["Points"] = 10;

        await silo.SucceedAsync("state", "put", silo.Save(line.ToJsonString()));

        Assert.Equal("10 gold", await silo.Grains.GetGrain<IBonusGrain>("kept").Read());
    }

    /// <summary>Returns the line that a build without the member <c>Level</c> exports for a state that has it.</summary>
    private static async Task<JsonNode> ExportAfterAsync(DataSilo silo, Type writer, Type? first = null)
    {
        silo.More = Deploy(first ?? typeof(Everywhere));
        await silo.StartAsync();
        await RestartAsync(silo, writer);
        await silo.Grains.GetGrain<IBonusGrain>("kept").Set(9);
        await RestartAsync(silo, typeof(Everywhere));
        return Assert.Single(await silo.LinesAsync("kept"));
    }

    private static Task RestartAsync(DataSilo silo, Type grainClass, params string[] changes)
    {
        silo.More = Deploy(grainClass, changes);
        return silo.RestartAsync();
    }

    private static Action<ISiloBuilder> Deploy(Type grainClass, params string[] changes) => silo => silo.Services
        .Configure<GrainTypeOptions>(types => types.Classes.Add(grainClass))
        .Configure<RaftReplicationOptions>(options => options.CatalogChanges = changes);

    [GenerateSerializer, Alias("bonus-state")]
    internal sealed class Bonus
    {
        [Id(0)]
        public int Points { get; set; }

        [Id(1)]
        public Dictionary<string, string> Notes { get; set; } = [];

        public static Bonus Of(int points) => new() { Points = points, Notes = { ["tier"] = "gold" } };

        public override string ToString() => $"{Points} {Notes.GetValueOrDefault("tier")}";
    }

    [GenerateSerializer, Alias("levelled-bonus")]
    internal sealed class LevelledBonus
    {
        [Id(0)] public int Points { get; set; }

        [Id(1)] public Dictionary<string, string> Notes { get; set; } = [];

        [Id(2)] public int Level { get; set; }
    }

    [GenerateSerializer, Alias("retiring-bonus")]
    internal sealed class RetiringBonus
    {
        [Id(0)] public int Points { get; set; }

        [Id(1)] public Dictionary<string, string> Notes { get; set; } = [];

        [Id(2), Obsolete("The next build removes it.")] public int Level { get; set; }
    }

    // All are private, so that a silo has only the one that it adds.
    [GrainType("bonus")]
    private sealed class Ordinary([PersistentState("bonus", "plain")] IPersistentState<Bonus> bonus) : Grain, IBonusGrain
    {
        public Task Set(int? points)
        {
            bonus.State = Bonus.Of(points ?? 0);
            return points is null ? bonus.ClearStateAsync() : bonus.WriteStateAsync();
        }

        public Task<string> Read() => Task.FromResult($"{bonus.State}");
    }

    [Replicated, GrainType("bonus")]
    private sealed class Everywhere([ReplicatedState("bonus")] IReplicatedState<Bonus> bonus) : Grain, IBonusGrain
    {
        public Task Set(int? points) =>
            points is { } value ? bonus.OverwriteAsync(Bonus.Of(value)).AsTask() : bonus.ClearAsync().AsTask();

        public async Task<string> Read() => $"{await bonus.ReadAsync()}";
    }

    [Replicated, GrainType("bonus")]
    private sealed class Levelled([ReplicatedState("bonus")] IReplicatedState<LevelledBonus> bonus) : Grain, IBonusGrain
    {
        public Task Set(int? points) => bonus.OverwriteAsync(new() { Points = points ?? 0, Notes = Bonus.Of(0).Notes, Level = 3 }).AsTask();

        public async Task<string> Read() => await bonus.ReadAsync() is var read ? $"{read.Points} level {read.Level}" : "";
    }

    [Replicated, GrainType("bonus")]
    private sealed class Retiring([ReplicatedState("bonus")] IReplicatedState<RetiringBonus> bonus) : Grain, IBonusGrain
    {
        public Task Set(int? points) => bonus.OverwriteAsync(new() { Points = points ?? 0, Notes = Bonus.Of(0).Notes }).AsTask();

        public Task<string> Read() => throw new NotSupportedException();
    }
}
