using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The steps of the scenarios in which silos start with <see cref="DeviceBuilds"/>.</summary>
internal sealed class DeviceCluster(Simulation sim, Deployment deployment)
{
    public Deployment Deployment => deployment;

    public IReadOnlyList<Node> Silos => deployment.Silos;

    public Terminal Terminal { get; } = new(deployment);

    /// <summary>Starts the first build.</summary>
    /// <param name="stores">False to leave the state without a record.</param>
    public static async Task<DeviceCluster> StartAsync(Simulation sim, Func<Settings, Settings>? change = null, bool stores = true)
    {
        sim.Warnings = [];
        var settings = With(Settings.Default(sim) with { StoresBinary = true }, typeof(DeviceBuilds.First));
        var it = new DeviceCluster(sim, new(sim, change?.Invoke(settings) ?? settings));
        await it.Deployment.StartAsync();
        if (stores)
            await it.ActivateAsync();
        await sim.Delay(Seconds(6));
        return it;
    }

    public static string PermitIn(string message) => Regex.Match(message, "contract/[a-z]+/device@[0-9a-f]{16}").Value;

    public Settings With(Type? build, bool refuses = true, params string[] permits) =>
        With(deployment.Settings, build, refuses, permits);

    /// <summary>Restarts a node. Returns why it has not started; null if it serves.</summary>
    public async Task<string?> TryRestartAsync(Node node, Settings settings)
    {
        await node.StopAsync();
        deployment.Settings = settings;
        await node.StartAsync();
        await sim.Delay(Seconds(2));
        return node.IsServing ? null : node.LastExit;
    }

    public async Task RequireStartAsync(Node node, Settings settings)
    {
        var refusal = await TryRestartAsync(node, settings);
        sim.Require(refusal is null, $"{node} does not start with {settings.DeviceClass?.Name}. {refusal}");
    }

    /// <returns>The message.</returns>
    public async Task<string> RequireRefusalAsync(Node node, Settings settings, string expected = "which now means")
    {
        var refusal = await TryRestartAsync(node, settings) ?? "It serves.";
        sim.Require(refusal.Contains(expected, StringComparison.Ordinal), $"{node} with {settings.DeviceClass?.Name}: {refusal}");
        return refusal;
    }

    public Task ActivateAsync() => CallAsync(device => device.Activate());

    public Task ResetAsync() => CallAsync(async device =>
    {
        await device.Reset();
        return true;
    });

    public async Task RequireActiveAsync()
    {
        var status = await CallAsync(device => device.ReadStatus());
        sim.Require(status == "Active", $"The device is {status}.");
    }

    public static Task<CatalogContracts> ReadNotedAsync(Node node) => node.CallAsync(services => ContractTable.ReadAsync(
        services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default), CancellationToken.None));

    public void RequireWarnings(int expected, string words = "would misread")
    {
        var warnings = sim.Warnings!.Count(text => text.Contains(words, StringComparison.Ordinal));
        sim.Require(warnings == expected, $"{warnings} warnings say '{words}', not {expected}.");
    }

    private static Settings With(Settings settings, Type? build, bool refuses = true, params string[] permits) => settings with
    {
        DeviceClass = build,
        More = silo => silo.Configure<RaftReplicationOptions>(options =>
        {
            options.RefuseBreakingChanges = refuses;
            options.CatalogChanges = permits;
        }),
    };

    private Task<T> CallAsync<T>(Func<IDevice, Task<T>> call) => deployment.CallAsync(
        services => call(services.GetRequiredService<IGrainFactory>().GetGrain<IDevice>(GrainId.Create(DeviceBuilds.Type, "a"))));
}
