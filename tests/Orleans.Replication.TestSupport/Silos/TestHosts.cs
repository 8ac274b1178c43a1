using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.TestSupport;

/// <summary>Builds the hosts of silos and clients. They read no configuration of the machine, log to the test, and are not started.</summary>
internal static class TestHosts
{
    public static IHost Silo(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings) =>
        CreateBuilder(settings).UseOrleans(configure).Build();

    public static IHost Client(Action<IClientBuilder> configure, params (string Key, string Value)[] settings) =>
        CreateBuilder(settings).UseOrleansClient(configure).Build();

    private static HostApplicationBuilder CreateBuilder((string Key, string Value)[] settings)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection(settings.Select(setting => KeyValuePair.Create(setting.Key, (string?)setting.Value)));
        builder.Logging.SetMinimumLevel(LogLevel.Information).AddProvider(TestLog.Instance);
        return builder;
    }
}
