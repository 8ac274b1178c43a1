#if !BEFORE_0_9
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

// The stored data contains these values, and the names of these types and grains. Do not change them.

/// <summary>
/// The data in the folder <c>members/</c>, from release 0.9.0 on: the members of a club, with a feed that has deletions. A build
/// with a credit has stored them, and a build without it has then saved them. So their records have kept members. Their JSON
/// has the mark <c>$exact</c>, because their set of rights is empty, unlike its initial value.
/// </summary>
internal static class Members
{
    public const string Folder = "members/silo";

    /// <summary>Has the cursor of a reader that has seen all members before the deletions and the last saves.</summary>
    public const string CursorFile = "members/cursor";

    public const string GrainType = "member";
    public const string State = "member";
    public const int Credit = 500;

    public static readonly string[] Stayed = ["ann", "bob"];
    public static readonly string[] Deleted = ["cy", "dee"];

    public static readonly StateFeed<Member> Feed = new("members", GrainType, State) { KeepDeletions = TimeSpan.FromDays(36_500) };

    public static void AddBuildWithCredit(ISiloBuilder silo)
    {
        Parcels.Host(silo, typeof(MemberGrain));
        silo.AddRaftFormerTypeName(typeof(PlainMember).FullName!, typeof(Member)).AddStateFeed(Feed);
    }

    public static void AddBuildWithoutCredit(ISiloBuilder silo)
    {
        Parcels.Host(silo, typeof(PlainMemberGrain));
        silo.AddRaftFormerTypeName(typeof(Member).FullName!, typeof(PlainMember))
            .AddStateFeed(new StateFeed<PlainMember>(Feed.Name, GrainType, State) { KeepDeletions = Feed.KeepDeletions });
    }

    public static IHost CreateSilo(string data, int[] ports, Action<ISiloBuilder> build) => Parcels.CreateSilo(data, ports, isVoter: true, build);

    public static IMemberGrain Member(this IServiceProvider services, string key) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<IMemberGrain>(key);

    /// <summary>Reads the feed to its end.</summary>
    public static async Task<List<FeedPage<Member>>> ReadFeedAsync(IServiceProvider services, string? cursor)
    {
        List<FeedPage<Member>> pages = [];
        while (pages is not [.., { IsAtEnd: true }])
            pages.Add(await services.GetRequiredService<IStateFeeds>().ReadAsync(Feed, pages.LastOrDefault()?.Cursor ?? cursor));
        return pages;
    }

    // The classes are private, so that only these silos have them.
    [GrainType(GrainType)]
    private sealed class MemberGrain(
        [PersistentState(State)] IPersistentState<Member> stored, [ReplicatedState("card")] IReplicatedState<Member> card)
        : Grain, IMemberGrain
    {
        public async Task Visit()
        {
            stored.State = new() { Visits = 1, Rights = [], Credit = Credit };
            await stored.WriteStateAsync();
            await card.WriteAsync(stored.State, expectedVersion: 0);
        }

        public Task Leave() => stored.ClearStateAsync();

        public async Task<Member[]> Read() => [stored.State, await card.ReadAsync()];
    }

    [GrainType(GrainType)]
    private sealed class PlainMemberGrain(
        [PersistentState(State)] IPersistentState<PlainMember> stored, [ReplicatedState("card")] IReplicatedState<PlainMember> card)
        : Grain, IMemberGrain
    {
        public async Task Visit()
        {
            stored.State.Visits++;
            await stored.WriteStateAsync();
            await card.UpdateAsync(before => before with { Visits = before.Visits + 1 });
        }

        public Task Leave() => stored.ClearStateAsync();

        public Task<Member[]> Read() => throw new NotSupportedException();
    }
}

public interface IMemberGrain : IGrainWithStringKey
{
    Task Visit();

    Task Leave();

    /// <summary>Returns the state in JSON, and the binary one.</summary>
    Task<Member[]> Read();
}

[GenerateSerializer]
public sealed record Member
{
    [Id(0)] public int Visits { get; set; }

    [Id(1)] public HashSet<string> Rights { get; set; } = ["guest"];

    [Id(2)] public int Credit { get; set; }
}

[GenerateSerializer]
public sealed record PlainMember
{
    [Id(0)] public int Visits { get; set; }

    [Id(1)] public HashSet<string> Rights { get; set; } = ["guest"];
}
#endif
