using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers;

/// <summary>What a provider says whose group is not there. The silo is built but not started.</summary>
[Trait("Takes", "medium")]
public sealed class ProviderGroupValidatorTests
{
    private static readonly Dictionary<string, Action<ISiloBuilder, string>> Add = new()
    {
        ["Clustering"] = (silo, group) => silo.UseRaftClustering(options => options.Group = group),
        ["Grain storage 'p'"] = (silo, group) => silo.AddRaftGrainStorage("p", options => options.Group = group),
        ["The reminder service"] = (silo, group) => silo.UseRaftReminderService(options => options.Group = group),
        ["Grain directory 'p'"] = (silo, group) => silo.AddRaftGrainDirectory("p", options => options.Group = group),
        ["Transactional state storage 'p'"] = (silo, group) =>
            silo.AddRaftTransactionalStateStorage("p", options => options.Group = group),
        ["Log-consistency provider 'p'"] = (silo, group) =>
            silo.AddRaftLogConsistencyProvider("p", options => options.Group = group),
        ["Stream provider 'p'"] = (silo, group) => silo.AddRaftStreams("p", options => (options.Group, options.StateChanges) = (group, true)),
    };

    public static TheoryData<string> Providers => new(Add.Keys);

    [Theory, MemberData(nameof(Providers))]
    public void The_error_for_a_provider_without_replication_contains_the_missing_call(string provider)
    {
        using var host = Build(silo => Add[provider](silo, "default"));
        Assert.Equal(
            $"{provider} stores its records in a Raft group, but this silo has none. Add AddRaftReplication() to the silo.",
            Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message);
    }

    [Theory, MemberData(nameof(Providers))]
    public void The_error_for_an_empty_group_name_contains_the_option(string provider)
    {
        using var host = Build(silo => Add[provider](silo.AddRaftReplication(), " "));
        Assert.StartsWith($"{provider} has no Group. Set it to", Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    [Theory, MemberData(nameof(Providers))]
    public void The_error_for_an_unknown_group_contains_the_known_groups(string provider)
    {
        using var host = Build(silo => Add[provider](silo.AddRaftReplication(options => options.Groups.Add("money")), "mony"));
        var message = Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message;
        Assert.StartsWith($"{provider} names group 'mony', which this silo does not have.", message, StringComparison.Ordinal);
        Assert.EndsWith("or name one of: default, money.", message, StringComparison.Ordinal);
    }

    [Theory, MemberData(nameof(Providers))]
    public void A_known_group_is_valid(string provider)
    {
        using var host = Build(silo => Add[provider](silo.AddRaftReplication(options => options.Groups.Add("money")), "money"));
        Validate(host);
    }

    [Theory, MemberData(nameof(Providers))]
    public void Clustering_and_streams_of_states_cannot_use_a_shard_set(string provider)
    {
        using var host = Build(silo => Add[provider](silo.AddRaftReplication(options => options.Shards["orders"] = new() { Count = 8 }), "orders"));
        if (provider is not ("Clustering" or "Stream provider 'p'"))
            Validate(host);
        else
            Assert.StartsWith($"{provider} names the shard set 'orders'.", Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    [Theory, MemberData(nameof(Providers))]
    public void Without_a_replica_all_providers_are_valid_except_streams_of_states(string provider)
    {
        using var host = Build(silo => Add[provider](silo.UseRemoteRaftReplication(), "money"));
        if (provider != "Stream provider 'p'")
        {
            Validate(host);
            return;
        }

        var message = Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message;
        Assert.StartsWith(
            $"{provider} needs a replica on its own silo, and this silo uses its groups remotely "
            + "(UseRemoteRaftReplication). Set RaftStreamOptions.StateChanges to false", message, StringComparison.Ordinal);
    }

    /// <summary>Clustering has two validators, because it brings a grain directory.</summary>
    private static void Validate(IHost host)
    {
        var validators = host.Services.GetServices<IConfigurationValidator>().OfType<ProviderGroupValidator>().ToList();
        Assert.InRange(validators.Count, 1, 2);
        validators.ForEach(validator => validator.ValidateConfiguration());
    }

    private static IHost Build(Action<ISiloBuilder> configure) => TestHosts.Silo(silo => configure(silo.UseLocalhostClustering()));
}
