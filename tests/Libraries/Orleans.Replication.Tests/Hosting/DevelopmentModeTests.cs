using System.Diagnostics;
using System.Reflection;
using System.Reflection.Emit;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Model;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>What counts as development, and the default that follows from it.</summary>
public sealed class DevelopmentModeTests
{
    private static readonly Assembly Runner = CreateAssembly("SomeTestHost", isOptimized: true);
    private static readonly Assembly DebugBuild = CreateAssembly("Shop.Debug", isOptimized: false);
    private static readonly Assembly ReleaseBuild = CreateAssembly("Shop.Release", isOptimized: true);

    [Theory]
    [InlineData("Development", true)]
    [InlineData("Staging", false)]
    [InlineData("Production", false)]
    public void A_release_build_is_in_development_only_by_its_environment(string environment, bool expected) => Assert.Equal(
        expected,
        DevelopmentMode.Detect(new HostingEnvironment { EnvironmentName = environment }, ReleaseBuild, FilesOf(ReleaseBuild)).IsActive);

    [Fact]
    public void A_debug_build_is_in_development_also_without_a_file_of_dependencies() =>
        Assert.True(DevelopmentMode.Detect(environment: null, DebugBuild, dependencyFiles: null).IsActive);

    [Fact]
    public void Under_a_runner_the_build_of_the_project_decides()
    {
        Assert.True(DevelopmentMode.Detect(environment: null, Runner, FilesOf(DebugBuild)).IsActive);
        Assert.False(DevelopmentMode.Detect(environment: null, Runner, FilesOf(ReleaseBuild)).IsActive);
    }

    [Theory]
    [InlineData(false, null, true)]
    [InlineData(true, null, false)]
    [InlineData(false, "false", false)]
    [InlineData(true, "true", true)]
    public void An_existing_cluster_is_required_outside_development_unless_a_setting_decides(
        bool isDevelopment, string? setting, bool expected)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        if (setting is not null)
            builder.Configuration.AddCommandLine([$"Orleans:Replication:RequireExistingCluster={setting}"]);
        builder.Services.AddSingleton(new DevelopmentMode(isDevelopment)).AddRaftReplication();

        Assert.Equal(expected, IsRequired(builder.Services));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Code_that_runs_before_replication_is_added_overrides_the_default(bool value)
    {
        var services = new ServiceCollection().AddSingleton(new DevelopmentMode(IsActive: value));
        services.Configure<RaftReplicationOptions>(options => options.RequireExistingCluster = value).AddRaftReplication();

        Assert.Equal(value, IsRequired(services));
    }

    [Theory]
    [InlineData(false, null, true)]
    [InlineData(true, null, false)]
    [InlineData(false, "false", false)]
    [InlineData(true, "true", true)]
    public void A_break_is_refused_outside_development_unless_a_setting_decides(bool isDevelopment, string? setting, bool expected)
    {
        foreach (var hasReplicas in (bool[])[true, false])
        {
            var builder = Host.CreateEmptyApplicationBuilder(null);
            if (setting is not null)
                builder.Configuration.AddCommandLine([$"Orleans:Replication:RefuseBreakingChanges={setting}"]);
            builder.Services.AddSingleton(new DevelopmentMode(isDevelopment));
            builder.UseOrleans(silo => _ = hasReplicas ? silo.AddRaftReplication() : silo.UseRemoteRaftReplication(_ => { }));
            using var provider = builder.Services.BuildServiceProvider();
            var options = provider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;

            Assert.Equal((expected, true), (options.RefuseBreakingChanges, options.StrictGrains));
        }
    }

    private static bool IsRequired(IServiceCollection services)
    {
        using var provider = services.BuildServiceProvider();
        return provider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.RequireExistingCluster;
    }

    private static string FilesOf(Assembly project) =>
        $"{Path.Combine("app", project.GetName().Name!)}.deps.json;{Path.Combine("shared", "Microsoft.NETCore.App.deps.json")}";

    /// <summary>The compiler gives both kinds of builds the attribute.</summary>
    private static AssemblyBuilder CreateAssembly(string name, bool isOptimized)
    {
        var modes = isOptimized
            ? DebuggableAttribute.DebuggingModes.IgnoreSymbolStoreSequencePoints
            : DebuggableAttribute.DebuggingModes.Default | DebuggableAttribute.DebuggingModes.DisableOptimizations;
        var attribute = new CustomAttributeBuilder(typeof(DebuggableAttribute).GetConstructor([modes.GetType()])!, [modes]);
        return AssemblyBuilder.DefineDynamicAssembly(new(name), AssemblyBuilderAccess.Run, [attribute]);
    }
}
