using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Replication.Testing.Contracts;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>The checked-in file. A test edits its text, to stand for a former build.</summary>
public sealed class VerifyTests : IDisposable
{
    private const string Prefix = "Orleans.Replication.Testing.Tests.Contracts.VerifyTests+";

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();
    private readonly List<string> _permits = [];

    internal enum Status
    {
        New,
        Active,
    }

    internal interface IDevice : IGrainWithStringKey;

    private string FilePath => Path.Combine(_folder.FullName, "StateContracts.txt");

    private string Text => File.ReadAllText(FilePath);

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void The_first_run_writes_each_kind_of_state()
    {
        Verify();

        Assert.EndsWith(
            """
            state contract-device in journals/Default json events-of-Device
            state contract-device/balance in transactions/Default json Balance
            state contract-device/fast in storage/fast%20one binary Device
            state contract-device/history in logs binary Status
            state contract-device/parts in dictionaries binary KeyValuePair<string,Device>
            state contract-device/shared in states binary Device
            state contract-device/state in storage/Default json Device

            json class Balance
              member Cents int?[]

            binary class Device
              id 0.0 Status Status
              id 0.1 Tags List<string>

            json class Device
              member IsActive computed
              member Status Status
              member Tags List<string>

            json class Started
              member At DateTime

            binary enum Status
              value 0 New
              value 1 Active

            json enum Status
              value 0 New
              value 1 Active

            json abstract events-of-Device
              subclass Started

            """.ReplaceLineEndings("\n"),
            Text.Replace(Prefix, "", StringComparison.Ordinal),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_safe_edit_rewrites_the_file_once_and_keeps_the_removed_member()
    {
        PretendFormer("  member Status ", "  member Colour Guid\n  member Status ");

        var outdated = Assert.Throws<ReplicationConfigurationException>(() => Verify(isCi: true));
        Assert.Contains("Device: retired member Colour Guid", outdated.Message, StringComparison.Ordinal);
        Verify();

        Assert.Contains("  retired member Colour Guid\n", Text, StringComparison.Ordinal);
        Verify(isCi: true);
    }

    [Fact]
    public void A_file_without_remarks_passes_in_ci_and_gets_them_elsewhere()
    {
        Verify();
        var current = Text;
        File.WriteAllText(FilePath, current.Replace("#+ with-marks\n", "", StringComparison.Ordinal));

        Verify(isCi: true);
        Assert.NotEqual(current, Text);
        Verify();

        Assert.Equal(current, Text);
    }

    [Fact]
    public void A_remark_of_a_later_release_is_skipped()
    {
        var former = PretendFormer("  member At DateTime\n", "  member At DateTime\n  #+ colour blue\n#+ shape round\n");

        Verify(isCi: true);

        Assert.Equal(former, Text);
    }

    [Fact]
    public void A_grain_and_its_class_that_both_get_new_names_are_found_by_the_former_name()
    {
        PretendFormer("state contract-device/balance ", "state former-device/balance ");
        File.WriteAllText(FilePath, Text.Replace($"{Prefix}Balance", "Shop.Account", StringComparison.Ordinal));

        var error = Assert.Throws<ReplicationConfigurationException>(() => StateContracts.Verify(
            silo => Configure(silo.AddRaftFormerTypeName("Shop.Account", typeof(Balance))), new ContractFile(FilePath, mayWrite: true)));

        Assert.Contains("[GrainType(\"former-device\")]", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_serializer_that_cannot_be_described_gets_a_note()
    {
        var notes = StateContracts.Verify(
            silo => Configure(silo.ConfigureServices(UseOwnSerializer)),
            new ContractFile(FilePath, mayWrite: true));

        Assert.Contains("'storage/Default' has the serializer OwnSerializer", Assert.Single(notes), StringComparison.Ordinal);
    }

    [Fact]
    public void A_switch_to_such_a_serializer_is_a_break_until_it_is_accepted()
    {
        const string permit = "serializer/storage/Default@OwnSerializer";
        Verify();

        Assert.Contains(permit, Assert.Throws<ReplicationConfigurationException>(VerifySwitch).Message, StringComparison.Ordinal);
        _permits.Add(permit);
        Assert.Single(VerifySwitch());

        IReadOnlyList<string> VerifySwitch() =>
            StateContracts.Verify(silo => Configure(silo.ConfigureServices(UseOwnSerializer)), new ContractFile(FilePath, mayWrite: true));
    }

    [Fact]
    public void A_missing_file_fails_in_ci()
    {
        var error = Assert.Throws<ReplicationConfigurationException>(() => Verify(isCi: true));

        Assert.Contains("is missing", error.Message, StringComparison.Ordinal);
        Assert.False(File.Exists(FilePath));
    }

    [Fact]
    public void A_break_fails_until_the_entry_of_each_state_is_added()
    {
        var former = PretendFormer("value 1 Active", "value 2 Active");

        var error = Assert.Throws<ReplicationConfigurationException>(() => Verify());

        Assert.Contains("the state 'shared' of the grain type 'contract-device'", error.Message, StringComparison.Ordinal);
        Assert.Contains("'Device.Status' would change: Status.Active was stored as 2", error.Message, StringComparison.Ordinal);
        Assert.Equal(former, Text);
        var entries = error.Message.Split('"').Where(part => part.StartsWith("contract/", StringComparison.Ordinal)).ToList();
        Assert.Equal(5, entries.Count);
        _permits.AddRange([.. entries[1..], entries[0][..^1]]);
        var mistyped = Assert.Throws<ReplicationConfigurationException>(() => Verify());
        Assert.Contains($"\"{entries[0][..^1]}\" names no contract", mistyped.Message, StringComparison.Ordinal);
        _permits.Add(entries[0]);
        Verify();
        Assert.DoesNotContain("value 2", Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("state contract-device/state ", "state former-device/state ", "[GrainType(\"former-device\")]")]
    [InlineData("/parts in dictionaries binary KeyValuePair<", "/parts in states binary Dictionary<", "would start empty")]
    [InlineData("  subclass ", "  subclass Shop.Stopped\n\njson class Shop.Stopped\n\njson abstract X\n  subclass ", "Shop.Stopped")]
    public void A_renamed_grain_type_another_kind_and_a_removed_event_are_breaks(string now, string former, string expected)
    {
        PretendFormer(now, former);

        Assert.Contains(expected, Assert.Throws<ReplicationConfigurationException>(() => Verify()).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Line_ends_a_byte_order_mark_and_the_order_have_no_meaning()
    {
        Verify();
        var blocks = Text.Replace("\nstate ", "\n\nstate ", StringComparison.Ordinal).TrimEnd().Split("\n\n");
        var reordered = string.Join("\n", blocks.Reverse()).Replace("\n  ", " \n\t", StringComparison.Ordinal).ReplaceLineEndings("\r\n");

        foreach (var encoding in (Encoding[])[Encoding.UTF8, Encoding.Unicode])
        {
            File.WriteAllText(FilePath, reordered, encoding);
            Verify(isCi: true);
            Verify();
            Assert.Equal(reordered, Text);
        }
    }

    [Theory]
    [InlineData("<<<<<<< HEAD", "merge conflict")]
    [InlineData("  member Tags List<string", "A type is malformed")]
    [InlineData("  id 0.99999999999 Tags int", "Line ")]
    [InlineData("  colour blue", "no line of a contract")]
    public void A_malformed_file_is_reported_with_its_line(string line, string expected)
    {
        var former = PretendFormer("  member At DateTime", line);

        var error = Assert.Throws<ReplicationConfigurationException>(() => Verify());

        Assert.Contains($"Line {Array.IndexOf(former.Split('\n'), line) + 1} cannot be read.", error.Message, StringComparison.Ordinal);
        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
        Assert.Equal(former, Text);
    }

    [Fact]
    public void A_silo_without_providers_is_a_mistake()
    {
        var error = Assert.Throws<ReplicationConfigurationException>(() => StateContracts.Verify(
            silo => silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.Clear()), FilePath));

        Assert.Contains("nothing to verify", error.Message, StringComparison.Ordinal);
    }

    private static void UseOwnSerializer(IServiceCollection services) =>
        services.Configure<RaftGrainStorageOptions>("Default", options => options.GrainStorageSerializer = new OwnSerializer());

    private string PretendFormer(string now, string former)
    {
        Verify();
        Assert.Contains(now, Text, StringComparison.Ordinal);
        File.WriteAllText(FilePath, Text.Replace(now, former, StringComparison.Ordinal));
        return Text;
    }

    private void Verify(bool isCi = false) => StateContracts.Verify(Configure, new ContractFile(FilePath, mayWrite: !isCi));

    private void Configure(ISiloBuilder silo) => silo
        .AddRaftReplication(options => options.CatalogChanges = _permits)
        .UseRaftClustering()
        .AddRaftGrainStorageAsDefault()
        .AddRaftGrainStorage("fast one", options => options.UseBinarySerializer = true)
        .AddRaftLogConsistencyProviderAsDefault()
        .AddRaftTransactionalStateStorageAsDefault()
        .Services.PostConfigure<GrainTypeOptions>(types => types.Classes.IntersectWith([typeof(DeviceGrain)]));

    private sealed class OwnSerializer : IGrainStorageSerializer
    {
        public BinaryData Serialize<T>(T? input) => BinaryData.FromObjectAsJson(input);

        public T Deserialize<T>(BinaryData input) => input.ToObjectFromJson<T>()!;
    }

    [GenerateSerializer]
    internal sealed record Started(DateTime At);

    [GenerateSerializer]
    internal sealed class Device
    {
        [Id(0)]
        public Status Status { get; set; }

        [Id(1)]
        public List<string> Tags { get; } = [];

        public bool IsActive => Status == Status.Active;

        public void Apply(Started started) => Tags.Add($"{started.At}");
    }

    [GenerateSerializer]
    internal sealed class Balance
    {
        [Id(0)]
        public int?[] Cents { get; set; } = [];
    }

    [GrainType("contract-device")]
    internal sealed class DeviceGrain(
        [PersistentState("state")] IPersistentState<Device> state,
        [PersistentState("fast", "fast one")] IPersistentState<Device> fast,
        [TransactionalState("balance")] ITransactionalState<Balance> balance,
        [ReplicatedState("shared")] IReplicatedState<Device> shared,
        [ReplicatedState("parts")] IReplicatedDictionary<string, Device> parts,
        [ReplicatedState("history")] IReplicatedLog<Status> history) : JournaledGrain<Device>, IDevice
    {
        public object[] States => [state, fast, balance, shared, parts, history];
    }
}
