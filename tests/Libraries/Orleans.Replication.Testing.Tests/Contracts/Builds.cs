using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Orleans.Configuration;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.TestSupport;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;
using Orleans.Storage;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// Describes and compares classes as if they were of several builds. The words <c>Before</c> and <c>Later</c> in a name
/// count as <c>After</c>, so that the classes of all builds can be in one assembly.
/// </summary>
public sealed class Builds : IDisposable
{
    public const string Binary = "binary";
    public const string Json = "json";
    public const string TextJson = "text-json";

    private static readonly StateAddress Address = new("player", "state", "storage/Default");

    private readonly IHost _host = TestHosts.Silo(silo => silo
        .AddRaftReplication()
        .UseRaftClustering()
        .AddRaftGrainStorage(Binary, options => options.UseBinarySerializer = true)
        .AddRaftGrainStorage(Json)
        .AddRaftGrainStorage(TextJson, options => options.GrainStorageSerializer = CreateTextJson())

        // JSON is written as in a cluster of the newest version.
        .Services.AddOptions<RaftGrainStorageOptions>(Json).Configure<IGrainStorageSerializer, InternalParts, JsonAdvice>(
            (options, stock, parts, advice) => options.GrainStorageSerializer = JsonContracts.AddTo(stock, parts, advice)));

    public IServiceProvider Services => _host.Services;

    /// <summary>Reads JSON as a grain does, without the names that a cluster has recorded.</summary>
    internal ProviderValues OfflineJson => field ??= ValuesOf(Json).With(new RenamedTypes(_host.Services) { IsOffline = true });

    private KnownClasses Classes => field ??= new(
        _host.Services.GetRequiredService<IOptions<TypeManifestOptions>>().Value,
        [new FormerTypeName("Shop.Inventory", typeof(Edits.RenamedWithFormerName.After))]);

    public void Dispose() => _host.Dispose();

    internal ProviderValues ValuesOf(string format) => ProviderValues.Of(_host.Services, "storage", format);

    /// <summary>Returns the contract of a state, as a later build reads it from the text.</summary>
    internal ContractSet Describe(string format, Type type, Action<JsonSerializerSettings>? change = null)
    {
        var set = new ContractSet();
        var settings = new JsonSerializerSettings(ValuesOf(Json).JsonSettings!);
        change?.Invoke(settings);
        return format == TextJson ? Describe(type, ValuesOf(format).TextJsonOptions!)
            : Describe(format == Binary ? ContractReader.ForBinary(set, Classes) : ContractReader.ForJson(Json, settings, set, Classes), set, type);
    }

    internal ContractSet Describe(Type type, System.Text.Json.JsonSerializerOptions options)
    {
        var set = new ContractSet();
        var format = options.PropertyNameCaseInsensitive ? StateContract.TextJsonInAnyCase : TextJson;
        return Describe(ContractReader.ForTextJson(format, options, set, Classes), set, type);
    }

    internal static ContractSet Edit(ContractSet set, string text, string replacement)
    {
        var edited = ContractText.Parse(ContractText.Write(set).Replace(text, replacement, StringComparison.Ordinal));

        // The text does not have the members that are only declared, the initial values, or the obstacles.
        edited.States[Address] = edited.States[Address] with { Obstacle = set.States[Address].Obstacle };
        foreach (var type in set.Types)
        {
            var name = StoredType.Parse(type.Type.Text.Replace(text, replacement, StringComparison.Ordinal));
            edited.Find(type.Format, name)?.DeclaredNames.UnionWith(type.DeclaredNames);
            edited.Find(type.Format, name)?.SkippedInitializers = type.SkippedInitializers;
            edited.Find(type.Format, name)?.IsChangedByCopy = type.IsChangedByCopy;
            edited.Find(type.Format, name)?.FindsCaseByNames = type.FindsCaseByNames;
            edited.Find(type.Format, name)?.Obstacles.AddRange(type.Obstacles);
        }

        return edited;
    }

    /// <summary>Returns the findings of the last build. The earlier builds have passed their retired members on.</summary>
    internal static ContractFindings Compare(params ContractSet[] builds)
    {
        var noted = builds[0];
        ContractFindings? found = null;
        foreach (var build in builds[1..])
        {
            var retired = new Retirements();
            found = ContractComparison.Compare(noted, noted.States[Address], build, build.States[Address], retired);
            var next = ContractText.Write(retired.AddTo(build));
            AssertSameWithSharedTypes(noted, build, found, next);
            noted = ContractText.Parse(next);
        }

        return found!;
    }

    /// <summary>Returns what a cluster knows of the members after these builds have served, in this order.</summary>
    internal static MemberHistory HistoryAfter(params ContractSet[] builds)
    {
        CatalogContract? noted = null;
        foreach (var build in builds)
        {
            var verdict = ContractRules.Judge(new(build, build.States[Address], Address.Provider), noted, permits: []);
            noted = ContractRules.Next(verdict, permits: [], int.MaxValue);
        }

        return ContractHistory.Of(noted!.Unpack(), Address);
    }

    private static SystemTextJsonGrainStorageSerializer CreateTextJson() => new(Options.Create(new SystemTextJsonGrainStorageSerializerOptions()));

    private static ContractSet Describe(ContractReader reader, ContractSet set, Type type)
    {
        set.States[Address] = new(Address, reader.Format, reader.Naming, reader.Read(type)) { Obstacle = reader.FindObstacle(type) };
        return Edit(Edit(set, "Before", "After"), "Later", "After");
    }

    /// <summary>A silo neither parses nor compares the classes that have not changed. That must give the same result.</summary>
    private static void AssertSameWithSharedTypes(ContractSet noted, ContractSet build, ContractFindings expected, string next)
    {
        var shared = ContractText.Parse(ContractText.Write(noted), known: build);
        var retired = new Retirements();
        var found = ContractComparison.Compare(shared, shared.States[Address], build, build.States[Address], retired);
        Assert.Equal(expected.Breaks, found.Breaks);
        Assert.Equal(expected.Notes, found.Notes);
        Assert.Equal(next, ContractText.Write(retired.AddTo(build)));
    }
}
