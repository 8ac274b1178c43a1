using Orleans.Replication.Groups.Access;
using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Journaling.Tests.Groups;

/// <inheritdoc/>
/// <remarks>It is used from outside, through the doors of the two followers, by processes that hold no replica.</remarks>
public sealed class GroupFromOutside() : JournalGroupFixture(3)
{
    private readonly Stack<IAsyncDisposable> _opened = [];

    /// <inheritdoc/>
    public override async ValueTask InitializeAsync()
    {
        await base.InitializeAsync();
        foreach (var member in new[] { Writer, Reader })
        {
            var door = await GroupDoor.OpenAsync(member, JournalMember.MaxCommandBytes);
            var client = GroupDoor.Connect(timeout: null, door.Address);
            RemoteGroupClient remote = GroupDoor.Group(client);
            member.Access = () => remote;
            foreach (var opened in new IAsyncDisposable[] { door, client, remote })
                _opened.Push(opened);
        }
    }

    /// <inheritdoc/>
    public override async ValueTask DisposeAsync()
    {
        foreach (var opened in _opened)
            await opened.DisposeAsync();
        await base.DisposeAsync();
    }
}
