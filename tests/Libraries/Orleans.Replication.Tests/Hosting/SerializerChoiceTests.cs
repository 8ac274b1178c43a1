using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Hosting;

public sealed class SerializerChoiceTests
{
    [Theory]
    [InlineData("GrainStorage", DataNames.Storage)]
    [InlineData("LogConsistency", DataNames.Journals)]
    [InlineData("TransactionalState", DataNames.Transactions)]
    public void The_setting_changes_only_its_provider_and_wins_over_registered_serializers(string section, string kind)
    {
        using var host = Build(section, "a:ProviderType=Raft", "b:ProviderType=Raft", "b:UseBinarySerializer=true");

        Validate(host);

        Assert.True(ProviderValues.Of(host.Services, kind, "a").IsOrleansJson);
        Assert.True(ProviderValues.Of(host.Services, kind, "b").IsOrleansBinary);
    }

    [Theory, InlineData("GrainStorage"), InlineData("LogConsistency"), InlineData("TransactionalState")]
    public void Two_serializers_for_one_provider_are_refused(string section)
    {
        using var host = Build(section, "a:ProviderType=Raft", "a:UseBinarySerializer=true", "a:SerializerKey=b");

        var error = Assert.Throws<OrleansConfigurationException>(() => Validate(host));

        Assert.Contains("'a' has UseBinarySerializer", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Without_the_option_the_start_warns_only_if_a_provider_with_data_gets_another_serializer()
    {
        using var log = new OrdinaryCodeTests.Entries();
        var isBinary = false;
        await using var silos = await TestSilos.CreateAsync(1, silo => silo
            .ConfigureLogging(logging => logging.AddProvider(log))
            .AddRaftReplication(options => options.RefuseBreakingChanges = false)
            .AddRaftGrainStorage("used", options => options.UseBinarySerializer = isBinary)
            .AddRaftGrainStorage("empty", options => options.UseBinarySerializer = isBinary));
        await WriteAsync("first");
        await silos.RestartAsync(0);
        await WriteAsync("second");
        Assert.Empty(log.Of(LogLevel.Warning, "has the serializer"));

        isBinary = true;
        await silos.RestartAsync(0);
        await WriteAsync("third");

        var warning = Assert.Single(log.Of(LogLevel.Warning, "has the serializer"));
        Assert.Matches("'storage/used' .*OrleansGrainStorageSerializer.*JsonGrainStorageSerializer", warning);

        Task WriteAsync(string name) => silos.Services(0).GetRequiredKeyedService<IGrainStorage>("used")
            .WriteStateAsync(name, GrainId.Create("note", "1"), new GrainState<string>("text"));
    }

    [Theory, InlineData(""), InlineData("a"), InlineData("ab"), InlineData("ba"), InlineData("bcdefghi")]
    public void No_list_that_an_earlier_release_has_left_for_the_same_serializer_is_a_change(string known)
    {
        var entry = new CatalogEntry { Name = "storage/x", Serializers = { known.Select(letter => $"{letter}") } };

        Assert.False(CatalogRules.ChangesSerializer(entry, new() { Name = entry.Name, Serializers = { "a" } }));
    }

    private static void Validate(IHost host)
    {
        foreach (var validator in host.Services.GetServices<IConfigurationValidator>().OfType<SerializerChoiceValidator>())
            validator.ValidateConfiguration();
    }

    private static IHost Build(string section, params string[] settings)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddCommandLine([.. settings.Select(setting => $"Orleans:{section}:{setting}")]);
        builder.Services.AddKeyedSingleton<IGrainStorageSerializer, JsonGrainStorageSerializer>("b");
        builder.UseOrleans(silo => silo.UseLocalhostClustering().AddRaftReplication());
        return builder.Build();
    }
}
