using Microsoft.Extensions.DependencyInjection;
using Newtonsoft.Json.Linq;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>An error of a serializer names the type and the member. Neither it nor its inner exceptions have a value.</summary>
public sealed class SerializerErrorTests(SerializerErrorTests.Silo silo) : IClassFixture<SerializerErrorTests.Silo>
{
    private const string Secret = "DE00-1234";

    private readonly GrainId _grain = GrainId.Create("payee", Guid.NewGuid().ToString());

    [Theory]
    [InlineData("Default", Secret)]
    [InlineData("Default", $"x'].{Secret}. Path 'Account")]
    [InlineData("text-json", Secret)]
    public async Task A_value_of_another_type_is_left_out_with_the_keys_in_its_path(string provider, string value)
    {
        var written = new Payees<string> { ByName = { [value] = new() { Account = value } } };

        var error = await ReadAsync<Payees<string>, Payees<long>>(provider, written);

        Assert.Contains("'ByName.*.Account'", error.Message, StringComparison.Ordinal);
        Assert.Contains("Payees", error.Message, StringComparison.Ordinal);
        AssertNoValue(error);
    }

    [Theory]
    [InlineData("Default")]
    [InlineData("text-json")]
    [InlineData("binary")]
    public async Task The_text_of_a_setter_that_throws_is_left_out(string provider)
    {
        var error = await ReadAsync<Payee<string>, CheckedPayee>(provider, new() { Account = Secret });

        Assert.Contains(nameof(FormatException), error.ToString(), StringComparison.Ordinal);
        AssertNoValue(error);
    }

    [Fact]
    public async Task A_replicated_state_and_an_item_that_cannot_be_read_show_no_value()
    {
        var group = silo.Services(0).GetRequiredService<IReplicationGroup>();
        var value = new Payee<string> { Account = Secret };
        await group.GetState(new StateReference<Payee<string>>(_grain, "one")).WriteAsync(value, expectedVersion: 0);
        await group.GetQueue(new LogReference<Payee<string>>(_grain, "many")).EnqueueAsync(value);

        AssertNoValue(await Assert.ThrowsAsync<ReplicationConfigurationException>(
            async () => await group.GetState(new StateReference<CheckedPayee>(_grain, "one")).ReadAsync()));
        AssertNoValue(await Assert.ThrowsAsync<ReplicationConfigurationException>(
            async () => await group.GetQueue(new LogReference<CheckedPayee>(_grain, "many")).TryPeekAsync()));
    }

    [Theory]
    [InlineData("Default")]
    [InlineData("binary")]
    public async Task A_write_that_could_not_be_read_again_shows_no_value(string provider)
    {
        var state = new GrainState<CheckedPayee>(CheckedPayee.Unchecked(Secret));

        var error = await Assert.ThrowsAnyAsync<Exception>(() => StorageOf(provider).WriteStateAsync("payee", _grain, state));

        Assert.Contains("could not be read again", error.Message, StringComparison.Ordinal);
        AssertNoValue(error);
    }

    [Fact]
    public async Task A_getter_that_throws_shows_no_value()
    {
        var state = new GrainState<LazyPayee>(new() { Text = Secret });

        var error = await Assert.ThrowsAnyAsync<Exception>(() => StorageOf("Default").WriteStateAsync("payee", _grain, state));

        Assert.Contains("'Number'", error.Message, StringComparison.Ordinal);
        AssertNoValue(error);
    }

    private static void AssertNoValue(Exception error) => Assert.DoesNotContain(Secret, error.ToString(), StringComparison.Ordinal);

    private IGrainStorage StorageOf(string provider) => silo.Services(0).GetRequiredKeyedService<IGrainStorage>(provider);

    /// <summary>Orleans' JSON names the classes, so it gets a value without those names.</summary>
    private async Task<UnreadableRecordException> ReadAsync<TOld, TNew>(string provider, TOld written)
    {
        if (provider == "Default")
            await StorageOf(provider).WriteStateAsync("payee", _grain, new GrainState<JObject>(JObject.FromObject(written!)));
        else
            await StorageOf(provider).WriteStateAsync("payee", _grain, new GrainState<TOld>(written));
        return await Assert.ThrowsAsync<UnreadableRecordException>(
            () => StorageOf(provider).ReadStateAsync("payee", _grain, new GrainState<TNew>()));
    }

    public sealed class Silo() : TestSilos(1, silo => silo
        .AddRaftGrainStorage("text-json", options => options.GrainStorageSerializer = new TextJson())
        .AddRaftGrainStorage("binary", builder => builder.Configure<Serializer>(
            (options, serializer) => options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer))));

    public sealed class Payees<T>
    {
        public Dictionary<string, Payee<T>> ByName { get; set; } = [];
    }

    [GenerateSerializer, Alias("SerializerErrors.Payee`1")]
    public sealed class Payee<T>
    {
        [Id(0)] public T? Account { get; set; }
    }

    [GenerateSerializer, Alias("SerializerErrors.CheckedPayee")]
    public sealed class CheckedPayee
    {
        [NonSerialized]
        private string _account = "";

        [Id(0)]
        public string Account
        {
            get => _account;
            set => _account = value.Length == 0 ? value : throw new FormatException($"{value} is no account.");
        }

        public static CheckedPayee Unchecked(string account) => new() { _account = account };
    }

    public sealed class LazyPayee
    {
        public string Text { get; set; } = "";

        public long Number => long.Parse(Text, System.Globalization.CultureInfo.InvariantCulture);
    }

    private sealed class TextJson : IGrainStorageSerializer
    {
        public BinaryData Serialize<T>(T? input) => BinaryData.FromObjectAsJson(input);

        public T? Deserialize<T>(BinaryData input) => input.ToObjectFromJson<T>();
    }
}
