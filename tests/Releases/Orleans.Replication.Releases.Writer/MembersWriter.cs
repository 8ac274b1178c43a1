#if !BEFORE_0_9
namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Members"/> describes.</summary>
internal static class MembersWriter
{
    public static async Task WriteAsync(string root, int[] ports)
    {
        var data = Path.Combine(root, Members.Folder);
        await Members.CreateSilo(data, ports, Members.AddBuildWithCredit).RunAsync(async services =>
        {
            foreach (var key in Members.Stayed.Concat(Members.Deleted))
                await services.Member(key).Visit();
            var pages = await Members.ReadFeedAsync(services, cursor: null);
            await File.WriteAllTextAsync(Path.Combine(root, Members.CursorFile), pages[^1].Cursor);
        });
        await Members.CreateSilo(data, ports, Members.AddBuildWithoutCredit).RunAsync(async services =>
        {
            foreach (var key in Members.Stayed)
                await services.Member(key).Visit();
            foreach (var key in Members.Deleted)
                await services.Member(key).Leave();
        });
    }
}
#endif
