using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Model;
using Orleans.Replication.ProviderSupport;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Adds providers of two kinds that Orleans does not look for in the configuration: <c>Orleans:LogConsistency:&lt;name&gt;</c> and <c>Orleans:TransactionalState:&lt;name&gt;</c>, each with
/// <c>ProviderType</c> "Raft".
/// </summary>
internal static class UnlistedProviders
{
    private const string ProviderType = "Raft";

    /// <summary>Adds the providers. Further calls for the same silo do nothing.</summary>
    public static void AddTo(ISiloBuilder silo)
    {
        if (silo.Services.Any(service => service.ServiceType == typeof(Added)))
            return;
        silo.Services.AddSingleton(new Added());
        foreach (var section in Find(silo, "LogConsistency"))
            silo.AddRaftLogConsistencyProvider(section.Key).Services.BindSerializingProviderOptions<RaftLogConsistencyOptions>(section.Key, section);
        foreach (var section in Find(silo, "TransactionalState"))
            silo.AddRaftTransactionalStateStorage(section.Key).Services.BindSerializingProviderOptions<RaftTransactionalStateOptions>(section.Key, section);
    }

    private static IEnumerable<IConfigurationSection> Find(ISiloBuilder silo, string kind) =>
        silo.Configuration.GetSection($"Orleans:{kind}").GetChildren()
            .Where(section => SettingText.Clean(section["ProviderType"] ?? "").Equals(ProviderType, StringComparison.OrdinalIgnoreCase));

    private sealed class Added;
}
