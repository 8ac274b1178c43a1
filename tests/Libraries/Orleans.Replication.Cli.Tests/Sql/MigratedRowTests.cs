using Orleans.Runtime;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <summary>After a migration from SQL, a state waits in a row until its grain reads it. The key of that row has no grain type.</summary>
[Trait("Takes", "medium")]
public sealed class MigratedRowTests(SqlSilos silos) : IClassFixture<SqlSilos>
{
    [Fact]
    public async Task A_row_that_only_one_grain_can_have_is_in_its_table()
    {
        await silos.ImportAsync(LineOf("6:ticket/anna", """{"Title":"old"}"""u8));

        Assert.Equal("anna,old", await silos.QueryAsync("SELECT _key, Title FROM ticket"));
    }

    [Fact]
    public async Task A_row_that_several_grains_can_have_is_left_out_only_on_request()
    {
        await silos.ImportAsync(LineOf("4:text/anna", "{}"u8));

        var refused = await silos.SqlAsync("SELECT count(*) FROM note");
        var partial = await silos.SqlAsync("SELECT count(*) AS n FROM note", "--partial", "--csv");

        Assert.Equal((ExitCodes.NotDone, ""), (refused.Code, refused.Output));
        Assert.Contains("their grain is not certain", refused.Error, StringComparison.Ordinal);
        Assert.Equal("n\n0", partial.Output);
        Assert.Contains("They are left out.", partial.Error, StringComparison.Ordinal);
    }

    /// <remarks>A row has a hash, the flag for a payload, no expected version, and the payload.</remarks>
    private static string LineOf(string key, ReadOnlySpan<byte> json)
    {
        var row = Convert.ToBase64String([.. "12345678"u8, 2, .. new byte[8], .. json]);
        return $$"""{"provider":"storage/Default","grain":"sys.moved-row/{{key}}","name":"adonet","base64":"{{row}}"}""";
    }
}

public interface INoteGrain : IHolder<Everything>, IGrainWithStringKey;

/// <summary>Its state has the name, the provider and the class of one of <see cref="EverythingGrain"/>.</summary>
public sealed class NoteGrain([PersistentState("text")] IPersistentState<Everything> state) : Holder<Everything>(state), INoteGrain;
