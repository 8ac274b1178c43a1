using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Testing;
using Orleans.Replication.Testing.Contracts;

namespace Orleans.Replication.Samples.Tests;

/// <summary>Each sample that declares a state reads the records of its earlier builds.</summary>
public sealed class StateContractTests
{
    private const string EnvironmentName = "DOTNET_ENVIRONMENT";

    [Fact]
    public void The_states_of_Bank_stay_readable() => Verify("Bank", Bank.Silo.SiloProgram.AddProviders);

    [Fact]
    public void The_states_of_KeyValue_stay_readable() => Verify("KeyValue", KeyValue.Hosting.SiloHost.AddProviders);

    [Fact]
    public void The_states_of_Permissions_stay_readable() => Verify("Permissions", WithoutProviders);

    [Fact]
    public void The_states_of_Reporting_stay_readable() => Verify("Reporting", silo => silo.UseRaft(), isReleased: false);

    [Fact]
    public void The_states_of_Signups_stay_readable() => Verify("Signups", Signups.AccountGrain.Configure, isReleased: false);

    [Fact]
    public void The_states_of_the_shop_in_containers_stay_readable() => Verify("Containers/Shop", global::Silo.Configure);

    [Fact]
    public void The_states_of_ShoppingCart_stay_readable()
    {
        // Its storage is in appsettings.Raft.json. The tests of one class do not run at the same time.
        var former = Environment.GetEnvironmentVariable(EnvironmentName);
        Environment.SetEnvironmentVariable(EnvironmentName, "Raft");
        try
        {
            Verify("ShoppingCart", ShoppingCart.ShopHost.AddProviders);
        }
        finally
        {
            Environment.SetEnvironmentVariable(EnvironmentName, former);
        }
    }

    /// <summary>A replicated state needs no provider, and always has the binary serializer.</summary>
    private static void WithoutProviders(ISiloBuilder silo) => silo.AddRaftReplication();

    /// <param name="sample">The folder of the project, which has the name of its assembly.</param>
    /// <param name="isReleased">False for a sample that no release has had.</param>
    private static void Verify(string sample, Action<ISiloBuilder> addProviders, bool isReleased = true)
    {
        var assembly = Path.GetFileName(sample);
        StateContracts.Verify(Configure, $"../../../samples/{sample}/StateContracts.txt");

        // Each release has stored its file. A safe edit rewrites a file, so the test takes a copy.
        var releases = Directory.GetFiles(Path.Combine(AppContext.BaseDirectory, "Stored"), $"{assembly}.txt", SearchOption.AllDirectories);
        Assert.True(releases.Length > 0 || !isReleased, $"No release has stored the contracts of {sample}.");
        foreach (var stored in releases)
        {
            var copy = Path.ChangeExtension(stored, "copy");
            File.Copy(stored, copy, overwrite: true);
            StateContracts.Verify(Configure, new ContractFile(copy, mayWrite: true));
        }

        void Configure(ISiloBuilder silo)
        {
            addProviders(silo);
            silo.Services.PostConfigure<GrainTypeOptions>(types =>
                types.Classes.RemoveWhere(type => type.Assembly.GetName().Name != assembly));
        }
    }
}
