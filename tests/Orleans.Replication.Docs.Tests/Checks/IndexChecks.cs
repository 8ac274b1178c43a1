/// <summary>The recipe of unique-values.md.</summary>
internal sealed class IndexChecks : Checks
{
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
        var (eve, address) = (Grains.GetGrain<ILoginGrain>("eve"), Grains.GetGrain<IEmailGrain>("x"));
        foreach (var email in new[] { "x", "y", "x" })
            Assert.True(await eve.ChangeEmail(email));

        await address.Release("eve", 2);
        await address.Release("dan", 9);

        Assert.False(await Grains.GetGrain<ILoginGrain>("dan").ChangeEmail("x"));
    }
}
