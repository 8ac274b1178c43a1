using System.Globalization;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Serialization.Binary;
using Orleans.Runtime;
using Values = System.Collections.Generic.Dictionary<(int Section, uint Id), decimal?>;

namespace Orleans.Replication.Tests.Providers.States.Builds;

/// <summary>
/// The other direction of the properties over pairs of classes: any two <see cref="AccountVersions"/> accept each other,
/// and keep the values of the members that they share.
/// </summary>
[Trait("Takes", "medium")]
public sealed class SafeEditTests(OrdinaryCodeTests.Strict silo) : IClassFixture<OrdinaryCodeTests.Strict>
{
    private interface IPair
    {
        Task ReadAsync(IReplicationGroup group);

        Task FillAsync(IReplicationGroup group);

        Task CallAsync();
    }

    private IReplicationGroup Group => silo.Services(0).GetRequiredService<IReplicationGroup>();

    [Fact]
    public Task A_stored_value_is_read_also_with_StrictGrains() => CheckAllAsync(pair => pair.ReadAsync(Group));

    [Fact]
    public Task What_an_operation_assigns_to_a_new_member_is_stored() => CheckAllAsync(pair => pair.FillAsync(Group));

    [Fact]
    [Trait("Takes", "long")]
    public Task A_call_takes_effect_on_a_leader_of_another_build() => CheckAllAsync(pair => pair.CallAsync());

    private static async Task CheckAllAsync(Func<IPair, Task> check)
    {
        var (random, faults) = (new Random(1), new List<string>());
        foreach (var (before, now) in AccountVersions.All.SelectMany(one => AccountVersions.All.Select(other => (one, other))))
        {
            var pair = (IPair)Activator.CreateInstance(typeof(Pair<,>).MakeGenericType(before, now), random)!;
            if (await Record.ExceptionAsync(() => check(pair)) is { } fault)
                faults.Add($"{before.Name} to {now.Name}: {fault.Message}");
        }

        Assert.True(faults.Count == 0, string.Join('\n', faults));
    }

    private static IEnumerable<PropertyInfo> MembersOf<T>() => BinaryModels.ClassOf(typeof(T))!.Members.Select(one => (PropertyInfo)one.Declared!);

    /// <summary>Returns the value in each place as a number. A text that is not a number counts as null.</summary>
    private static Values ValuesOf(object account) => BinaryModels.ClassOf(account.GetType())!.Members.ToDictionary(
        one => one.Place,
        one => ((PropertyInfo)one.Declared!).GetValue(account) is not (null or "nobody") and var value
            ? Convert.ToDecimal(value, CultureInfo.InvariantCulture)
            : (decimal?)null);

    private static void AssertShared(Values expected, Values actual) =>
        Assert.All(expected.Keys.Intersect(actual.Keys), place => Assert.Equal(expected[place], actual[place]));

    /// <summary>Assigns each member the value that it has, as an operation does that fills a member with a fallback.</summary>
    [GenerateSerializer]
    internal sealed record Fill<T> : IReplicatedOperation<List<T>, bool>
    {
        public OperationResult<List<T>, bool> Apply(List<T> state, in OperationContext context)
        {
            foreach (var member in MembersOf<T>())
                member.SetValue(state[0], member.GetValue(state[0]));
            return (state, true);
        }
    }

    private sealed class Pair<TOld, TNew>(Random random) : IPair
        where TOld : class, new()
        where TNew : class, new()
    {
        private readonly GrainId _grain = GrainId.Create($"account-{Guid.NewGuid():N}", "1");

        public async Task ReadAsync(IReplicationGroup group)
        {
            var (alone, item) = (Create(), Create());
            await State<TOld>(group, "alone").WriteAsync(alone);
            await State<List<TOld>>(group, "items").WriteAsync([item, Create()]);

            AssertShared(ValuesOf(alone), ValuesOf(await State<TNew>(group, "alone").ReadAsync()));
            AssertShared(ValuesOf(item), ValuesOf((await State<List<TNew>>(group, "items").ReadAsync())[0]));
        }

        public async Task FillAsync(IReplicationGroup group)
        {
            var (account, state) = (Create(), State<List<TNew>>(group, "items"));
            var version = await State<List<TOld>>(group, "items").WriteAsync([account]);
            var assigned = ValuesOf((await state.ReadAsync())[0]);

            await state.ApplyAsync(new Fill<TNew>());

            // This later build has neither the fallback nor the initializer.
            var later = await State<List<AccountVersions.InEuros>>(group, "items").ReadVersionedAsync();
            AssertShared(assigned, ValuesOf(later.Value[0]));
            Assert.Equal(assigned.Keys.Except(ValuesOf(account).Keys).Any(), later.Version != version);
        }

        public async Task CallAsync()
        {
            // StrictGrains refuses a call only if the leader lacks one of its members.
            var account = Create();
            var shared = ValuesOf(account).IntersectBy(ValuesOf(new TNew()).Keys, one => one.Key).ToDictionary();
            var rollout = new Rollout(typeof(TOld), typeof(TNew), isStrict: shared.Count == ValuesOf(account).Count);
            var state = rollout.State<Shelf<TOld>>();

            await state.ApplyAsync(new StoreItem<TOld>(account));

            // In memory, no names are noted. So a record without any shared member may count as one whose members moved.
            if (shared.Count > 0)
                AssertShared(shared, ValuesOf(state.Value.Item!));
        }

        private IReplicatedState<T> State<T>(IReplicationGroup group, string name) =>
            group.GetState(new StateReference<T>(_grain, name));

        private TOld Create()
        {
            var account = new TOld();
            foreach (var member in MembersOf<TOld>())
            {
                member.SetValue(account, member.PropertyType.IsEnum
                    ? Enum.ToObject(member.PropertyType, random.Next(4))
                    : Convert.ChangeType(random.Next(4) * random.Next(10_000), member.PropertyType, CultureInfo.InvariantCulture));
            }

            return account;
        }
    }
}
