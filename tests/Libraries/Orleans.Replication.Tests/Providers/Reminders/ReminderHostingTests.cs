using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Providers.Reminders;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Reminders;

/// <summary>How reminders are added to a silo, in code and from configuration. The silo is built but not started.</summary>
public sealed class ReminderHostingTests
{
    [Fact]
    public void The_silo_has_the_reminder_table_and_the_reminder_service()
    {
        using var host = Build(silo => silo.UseRaftReminderService());
        Assert.IsType<RaftReminderTable>(host.Services.GetRequiredService<IReminderTable>());
        Assert.NotNull(host.Services.GetService<IReminderService>());
        Assert.Equal("default", Options(host).Group);
    }

    [Fact]
    public void Registering_twice_gives_one_table_with_the_options_of_both_calls()
    {
        using var host = Build(silo => silo
            .UseRaftReminderService(options => options.Group = "first")
            .UseRaftReminderService(options => options.Group = "second"));
        Assert.Single(host.Services.GetServices<IReminderTable>());
        Assert.Equal("second", Options(host).Group);
    }

    [Fact]
    public void The_configuration_alone_registers_the_table()
    {
        using var host = Build(_ => { }, ("Orleans:Reminders:ProviderType", "Raft"), ("Orleans:Reminders:Group", "clocks"));
        Assert.IsType<RaftReminderTable>(host.Services.GetRequiredService<IReminderTable>());
        Assert.Equal("clocks", Options(host).Group);
    }

    [Fact]
    public void The_error_for_an_empty_service_id_contains_the_option()
    {
        using var host = Build(silo => silo.Configure<ClusterOptions>(cluster => cluster.ServiceId = "").UseRaftReminderService());
        Assert.Contains("ClusterOptions.ServiceId must have 1 to 1024 characters", Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_default_options_are_valid()
    {
        using var host = Build(silo => silo.UseRaftReminderService());
        Validate(host);
    }

    private static void Validate(IHost host) =>
        host.Services.GetServices<IConfigurationValidator>().OfType<RaftReminderOptionsValidator>().Single().ValidateConfiguration();

    private static RaftReminderOptions Options(IHost host) => host.Services.GetRequiredService<IOptions<RaftReminderOptions>>().Value;

    private static IHost Build(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings) =>
        TestHosts.Silo(silo => configure(silo.UseRaftClustering()), settings);
}
