using System.Linq.Expressions;
using CsCheck;
using Orleans.Replication.Serialization.Binary;

namespace Orleans.Replication.Tests.Providers.States.Builds;

/// <summary>Any two <see cref="ItemVersions"/> as caller and leader, with each way to call an operation.</summary>
public sealed class VersionPairTests
{
    private enum Way { Method, Class, Transaction, Dictionary, DictionaryInTransaction }

    /// <summary>Where the item is: in the operation, in the state that it changes, or in its result.</summary>
    private enum Place { Operation, State, Result }

    [Fact]
    [Trait("Takes", "long")]
    public Task With_StrictGrains_the_meaning_of_the_caller_holds_or_nothing_is_written() => SampleAsync(isStrict: true);

    [Fact]
    [Trait("Takes", "long")]
    public Task Without_it_a_lost_meaning_causes_one_warning() => SampleAsync(isStrict: false);

    private static Task SampleAsync(bool isStrict)
    {
        Type[] versions = [.. ItemVersions.All, .. ItemVersions.Compatible, .. ItemVersions.Compatible];
        var version = Gen.Int[0, versions.Length - 1].Select(index => versions[index]);
        return Gen.Select(version, version, Gen.Enum<Way>(), Gen.Enum<Place>(), Gen.Int[-200, 200].Array[5]).SampleAsync(
            (caller, leader, way, place, numbers) =>
            {
                var item = ItemVersions.Create(caller, new Queue<int>(numbers).Dequeue);
                var call = (ICall)Activator.CreateInstance(
                    typeof(Call<>).MakeGenericType(caller), new Rollout(caller, leader, isStrict), way)!;
                return call.CheckAsync(item, leader, place, refusesLosses: isStrict || way == Way.Method);
            },
            iter: 4_000);
    }

    private static bool AddsMember(Type caller, Type leader) => BinaryModels.ClassOf(leader)?.Members.Any(added =>
        BinaryModels.ClassOf(caller)?.Members.Where(one => one.Place == added.Place).ToList() is not [var known]
        || AddsMember(known.Type, added.Type)) == true;

    private interface ICall
    {
        Task CheckAsync(object item, Type leader, Place place, bool refusesLosses);
    }

    private sealed class Call<T>(Rollout rollout, Way way) : ICall
    {
        private readonly IReplicatedState<Shelf<T>> _state = rollout.State<Shelf<T>>();
        private readonly IReplicatedDictionary<int, Shelf<T>> _items = rollout.Dictionary<Shelf<T>>();

        private bool IsOfDictionary => way is Way.Dictionary or Way.DictionaryInTransaction;

        public async Task CheckAsync(object item, Type leader, Place place, bool refusesLosses)
        {
            var (meaning, shelf) =
                (ItemVersions.MeaningOf(item), new Shelf<T> { Item = place == Place.Operation ? default : (T)item });
            var before = IsOfDictionary ? await _items.SetAsync(0, shelf) : await _state.WriteAsync(shelf);
            var isCompatible = ItemVersions.Compatible.Contains(typeof(T)) && ItemVersions.Compatible.Contains(leader);
            var mustHold = leader == typeof(T) || (isCompatible && ItemVersions.CanHold(leader, item));
            string understood;
            try
            {
                understood = await RunAsync((T)item, place) ?? meaning;
            }
            catch (ReplicationException error) when (error is OperationNotYetAvailableException or ReplicationConfigurationException)
            {
                Assert.False(mustHold || (isCompatible && !refusesLosses), error.Message);
                Assert.Equal(before, (await ReadAsync()).Version);
                return;
            }

            if (rollout.Warnings.Count > 0)
            {
                Assert.False(mustHold || refusesLosses, Assert.Single(rollout.Warnings));
                return;
            }

            var (stored, version) = await ReadAsync();
            Assert.Equal((meaning, meaning), (understood, ItemVersions.MeaningOf(stored.Item)));

            // A look stores the members that the leader's build adds, because it may have filled them.
            var isUnwritten = place == Place.Result && (IsOfDictionary || !AddsMember(typeof(T), leader));
            Assert.Equal((place == Place.State ? 1 : 0, isUnwritten), (stored.Visits, version == before));
        }

        /// <returns>The meaning that has arrived; null if the item has not travelled.</returns>
        private async Task<string?> RunAsync(T item, Place place)
        {
            if (place == Place.Operation)
                return await ApplyAsync<StoreItem<T>, string>(new(item), shelf => shelf.Store(item));
            if (place == Place.Result)
                return ItemVersions.MeaningOf(await ApplyAsync<ShowItem<T>, T?>(new(), shelf => shelf.Show()));
            Assert.Equal(1, await ApplyAsync<VisitShelf<T>, int>(new(), shelf => shelf.Visit()));
            return null;
        }

        private async Task<TResult> ApplyAsync<TOperation, TResult>(
            TOperation operation, Expression<Func<Shelf<T>, TResult>> method)
            where TOperation : IReplicatedOperation<Shelf<T>, TResult>, IDictionaryOperation<int, Shelf<T>, TResult> =>
                way switch
                {
                    Way.Method => await _state.ApplyAsync(method),
                    Way.Class => await _state.ApplyAsync(operation),
                    Way.Dictionary => await _items.ApplyAsync(operation),
                    Way.Transaction => (await rollout.TransactAsync(
                        new GroupTransaction().Apply<Shelf<T>, TResult>(_state.Reference, operation, out var step))).ResultOf(step),
                    _ => (await rollout.TransactAsync(
                        new GroupTransaction().Apply<int, Shelf<T>, TResult>(_items.Reference, operation, out var step)))
                            .ResultOf(step),
                };

        private async Task<(Shelf<T> Shelf, long Version)> ReadAsync()
        {
            if (IsOfDictionary && await _items.TryGetValueAsync(0) is { } item)
                return (item.Value, item.Version);
            var state = await _state.ReadVersionedAsync();
            return (state.Value, state.Version);
        }
    }
}
