using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Testing.Contracts;
using Orleans.Replication.TestSupport;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary><see cref="StateContracts"/> names each member that can never be stored, and no other one.</summary>
public sealed partial class ObstacleTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    internal interface IShelf : IGrainWithStringKey;

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData(false, "ByKey Counts Element Nested Vault Vaults")]
    [InlineData(true, "ByKey Tool Vault Vaults View")]
    public void Each_member_that_can_never_be_stored_gets_a_note(bool isTextJson, string members)
    {
        var notes = Verify(typeof(OddGrain), isTextJson);

        Assert.Equal(members, string.Join(' ', notes.Select(note => NamedMember().Match(note).Value).Order(StringComparer.Ordinal)));
    }

    [Fact]
    public void A_state_that_can_never_be_stored_gets_a_note() => Assert.StartsWith(
        "The value of the state 'counts' of the grain type 'obstacle-counts' in 'storage/Default' has the type System.Collections.Immutable.",
        Assert.Single(Verify(typeof(CountsGrain), isTextJson: false)),
        StringComparison.Ordinal);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_class_that_can_be_stored_gets_no_note(bool isTextJson)
    {
        using var host = TestHosts.Silo(silo => Configure(silo, typeof(UsualGrain), isTextJson));
        var values = ProviderValues.Of(host.Services, "storage", "Default");
        var value = new Usual { Payment = new Card(5), Payments = [new Card(6)], Lines = [1], Counts = { [DayOfWeek.Friday] = 1 } };
        value.Filled.Gold = 7;

        var record = await values.WriteAsync(value, "The state", default, default, TestContext.Current.CancellationToken);

        Assert.Equal(7, (await values.ReadAsync<Usual>(record, default, TestContext.Current.CancellationToken))!.Filled.Gold);
        Assert.Empty(Verify(typeof(UsualGrain), isTextJson));
    }

    [GeneratedRegex(@"(?<=^The member \S*Odd\.)\w+")]
    private static partial Regex NamedMember();

    private static void Configure(ISiloBuilder silo, Type grainClass, bool isTextJson)
    {
        silo.AddRaftReplication().UseRaftClustering().AddRaftGrainStorageAsDefault();
        silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.IntersectWith([grainClass]));
        silo.Services.Configure<Orleans.Serialization.OrleansJsonSerializerOptions>(options => options.AllowAllTypes = true);
        if (isTextJson)
            silo.UseSystemTextJsonGrainStorageSerializer();
    }

    private IReadOnlyList<string> Verify(Type grainClass, bool isTextJson) => StateContracts.Verify(
        silo => Configure(silo, grainClass, isTextJson), new ContractFile(Path.Combine(_folder.FullName, "contracts.txt"), mayWrite: true));

    internal sealed record Key(int Number);

    internal abstract class Tool;

    /// <summary>No reader can choose a constructor.</summary>
    internal sealed class Vault
    {
        public Vault(int gold) => Gold = gold;

        public Vault(string gold) => Gold = gold.Length;

        public int Gold { get; set; }
    }

    [JsonDerivedType(typeof(Card), "card")]
    internal class Payment
    {
        protected Payment(int cents) => Cents = cents;

        public int Cents { get; }
    }

    internal sealed class Card(int cents) : Payment(cents);

    internal sealed class Odd
    {
        public ImmutableDictionary<string, int> Counts { get; set; } = [];

        public List<ImmutableDictionary<string, int>>? Nested { get; set; }

        public Dictionary<Key, int>? ByKey { get; set; }

        public JsonElement? Element { get; set; }

        public Vault? Vault { get; set; }

        public Vault[] Vaults { get; set; } = [];

        public Tool? Tool { get; set; }

        public ReadOnlyCollection<int>? View { get; set; }
    }

    internal sealed class Usual
    {
        public Payment? Payment { get; set; }

        public List<Payment> Payments { get; set; } = [];

        [JsonObjectCreationHandling(JsonObjectCreationHandling.Populate)] public Vault Filled { get; } = new(0);

        public ImmutableList<int> Lines { get; set; } = [];

        public Dictionary<DayOfWeek, int> Counts { get; set; } = [];

        public IReadOnlyDictionary<Guid, Key>? ById { get; set; }

        public IShelf? Shelf { get; set; }

        public GrainId? Owner { get; set; }

        public (int, string)? Pair { get; set; }

        public Uri? Link { get; set; }

        [JsonIgnore, Newtonsoft.Json.JsonIgnore] public ImmutableDictionary<Key, Tool>? Cache { get; set; }

        public ReadOnlyCollection<int> View => new(Lines);
    }

    [GrainType("obstacle-odd")]
    internal sealed class OddGrain([PersistentState("odd")] IPersistentState<Odd> state) : Grain, IShelf
    {
        public object State => state;
    }

    [GrainType("obstacle-usual")]
    internal sealed class UsualGrain([PersistentState("usual")] IPersistentState<Usual> state) : Grain, IShelf
    {
        public object State => state;
    }

    [GrainType("obstacle-counts")]
    internal sealed class CountsGrain([PersistentState("counts")] IPersistentState<ImmutableDictionary<string, int>> state) : Grain, IShelf
    {
        public object State => state;
    }
}
