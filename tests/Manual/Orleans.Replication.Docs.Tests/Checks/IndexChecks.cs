/// <summary>The recipes of unique-values.md.</summary>
internal sealed class IndexChecks : Checks
{
    public async Task The_index_refuses_a_taken_address_and_the_refused_grain_goes_on()
    {
        var ann = Grains.GetGrain<IAccountGrain>("ann");
        var bob = Grains.GetGrain<IAccountGrain>("bob");

        Assert.True(await ann.ChangeEmail("a@example.org"));
        Assert.False(await bob.ChangeEmail("A@example.org"));
        Assert.True(await bob.ChangeEmail("b@example.org"));
        Assert.True(await ann.ChangeEmail(null));
        Assert.True(await bob.ChangeEmail("a@example.org"));
    }

    public async Task The_saga_stores_no_address_in_a_key()
    {
        Assert.True(await Grains.GetGrain<ILoginGrain>("cy").ChangeEmail("cy@example.org"));

        var claims = await Services.GetRequiredService<IStateListing>().ListAsync(GrainType.Create("email")).ToListAsync();
        Assert.NotEmpty(claims);
        Assert.DoesNotContain(claims, claim => $"{claim.Grain}".Contains("example", StringComparison.Ordinal));
    }

    public async Task An_address_has_one_owner_until_that_changes_or_releases_it()
    {
        var (ann, bob) = (Grains.GetGrain<ILoginGrain>("ann"), Grains.GetGrain<ILoginGrain>("bob"));

        Assert.True(await ann.ChangeEmail("a"));
        Assert.True(await ann.ChangeEmail("a"));
        Assert.False(await bob.ChangeEmail("a"));
        Assert.True(await ann.ChangeEmail("b"));
        Assert.True(await bob.ChangeEmail("a"));
        Assert.True(await ann.ChangeEmail(null));
        Assert.True(await bob.ChangeEmail("b"));
    }

    public async Task A_late_or_foreign_release_frees_nothing()
    {
        var (eve, address) = (Grains.GetGrain<ILoginGrain>("eve"), EmailGrain.Of(Grains, "x"));
        foreach (var email in new[] { "x", "y", "x" })
            Assert.True(await eve.ChangeEmail(email));

        await address.Release("eve", 2);
        await address.Release("dan", 9);

        Assert.False(await Grains.GetGrain<ILoginGrain>("dan").ChangeEmail("x"));
    }
}
