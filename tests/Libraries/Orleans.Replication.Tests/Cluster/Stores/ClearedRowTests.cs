using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>
/// Two providers move in from one store, so both get its rows. A clear removes only the copies that no grain needs.
/// </summary>
[Trait("Takes", "long")]
public sealed class ClearedRowTests : StoreMoveSteps
{
    private const string Second = "second";
    private const string SecondIn = $"move-in/storage/{Second}";

    private static readonly StateId X = Id("x/1"), Y = Id("y/1"), Z = Id("z/1");

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(OldKeys.Redis)]
    [InlineData(OldKeys.AdoNet)]
    public async Task A_clear_removes_an_equal_copy_of_its_row_unless_a_class_of_that_provider_fits(string format)
    {
        // The second provider has another value for one row.
        var (old, changed, other) = (new FakeStates(format), new FakeStates(format), Id("o/1"));
        await using var silos = await StartAsync(
            MoveIn(old, [X, Y, Z, other]) + MoveIn(changed, [X, Y, Z, other], Second)
                + (silo => silo.AddRaftGrainStorage(Second)));
        await AcceptAsync(silos, SecondIn);
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        changed.Put(Y, "another value");
        await CompareAsync(silos);

        await silos.Services(0).Storage().WriteNoteAsync(X, null);
        await silos.Services(0).Storage().WriteNoteAsync(Y, null);
        await AddClassOfStoppedSiloAsync(silos);
        await silos.Services(0).Storage().WriteNoteAsync(Z, null);

        Assert.Equal([false, false, false, true], await HavePayloadsAsync(silos, Notes.Provider, X, Y, Z, other));
        Assert.Equal([false, true, true, true], await HavePayloadsAsync(silos, Second, X, Y, Z, other));
    }

    [Fact]
    public async Task A_copy_that_arrives_after_the_clear_goes_with_the_next_comparison()
    {
        var (old, late) = (new FakeStates(OldKeys.Redis), new FakeStates(OldKeys.Redis) { Hold = Scans.Task });
        await using var silos =
            await StartAsync(MoveIn(old, [X, Y]) + MoveIn(late, [X, Y], Second) + (silo => silo.AddRaftGrainStorage(Second)));
        await silos.Services(0).Storage().WriteNoteAsync(X, null);
        await silos.Services(0).Storage().WriteNoteAsync(Y, "newer");

        Scans.SetResult();
        await AcceptAsync(silos, SecondIn);

        Assert.Equal([false, true], await HavePayloadsAsync(silos, Second, X, Y));
    }

    [Fact]
    public async Task A_clear_also_removes_the_state_that_another_provider_has_made_of_its_row()
    {
        var (old, state) = (new FakeStates(OldKeys.Redis), Id("x", "absent"));
        await using var silos = await StartAsync(
            MoveIn(old, [state]) + MoveIn(old, [state], Second) + (silo => silo.AddRaftGrainStorage(Second)));
        await AcceptAsync(silos, SecondIn);
        await AcceptAsync(silos, In);
        Assert.Equal("old x", await silos.Services(0).Storage(Second).ReadNoteAsync(state));

        await AddClassOfStoppedSiloAsync(silos, "absent", Notes.Provider);
        await silos.Services(0).Storage().WriteNoteAsync(state, null);

        Assert.Null(await silos.Services(0).Storage(Second).ReadNoteAsync(state));
    }

    private static async Task CompareAsync(TestSilos silos)
    {
        var moves = silos.Services(0).GetRequiredService<IStoreMoves>();
        await moves.CompareAsync(SecondIn);
        await Wait.UntilAsync(
            "the changed row is copied", async () => (await silos.Services(0).StatusAsync(SecondIn)).LateRows > 0);
    }

    /// <summary>Such a class is only in the catalog.</summary>
    private static async Task AddClassOfStoppedSiloAsync(TestSilos silos, string type = "textnote", string provider = Second)
    {
        var routes = silos.Services(0).GetRequiredService<DataRoutes>();
        var (name, catalog) = ($"grain/{type}/note", await routes.ReadCatalogAsync(Token));
        var entry = catalog.Find(name)?.Clone() ?? new() { Name = name, Generation = 1, GrainType = type, StateName = "note" };
        entry.Places.Add($"storage/{provider}");
        await routes.ClientOf(ReplicationGroups.Default)
            .ProposeAsync(CatalogTable.Change(catalog, new() { Put = { entry } }), Token);
        await routes.RefreshAsync(Token);
        Assert.Equal(entry.Places, routes.View.Catalog.Find(name)?.Places);
    }

    private static async Task<List<bool>> HavePayloadsAsync(TestSilos silos, string provider, params StateId[] states)
    {
        var rows = StateMigrations.Of(silos.Services(0), provider).Rows;
        return [.. (await Task.WhenAll(states.Select(state => rows.FindAsync(state, Token))))
            .Select(row => row!.Payload is not null)];
    }
}
