namespace Orleans.Replication.Simulator.Applications;

/// <summary>What a unique index refuses, and what it cannot refuse.</summary>
internal static class UniqueIndexes
{
    [Scenario]
    public static async Task Of_claims_at_the_same_moment_only_one_succeeds(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Unique);
        foreach (var type in Senders.Types)
        {
            for (var round = 0; round < 5; round++)
            {
                var address = $"address-{round}";
                var errors = await Task.WhenAll(Enumerable.Range(0, 8).Select(number => it.TryClaimAsync(Grain(type, number), address)));
                var refused = errors.Count(error => error is DuplicateKeyException { Index: var index } && index == $"{type}-address");
                sim.Require(refused == 7 && errors.Contains(null), $"{refused} were refused. {errors.FirstOrDefault(error => error is not null)}");
                sim.Require(!$"{errors.First(error => error is not null)}".Contains(address, StringComparison.Ordinal), "The error has the key.");
            }
        }
    }

    [Scenario]
    public static async Task Duplicates_from_before_stay_writable_and_a_third_is_refused(Simulation sim)
    {
        var it = await StartAloneAsync(sim, SenderRules.None);
        await ClaimAsync(it, 1, "x", "ok");
        await ClaimAsync(it, 2, "x", "ok");
        await it.RollOutAsync(SenderRules.Unique);
        await ClaimAsync(it, 3, "x", nameof(DuplicateKeyException));
        await ClaimAsync(it, 2, "x", "ok");
        await it.RequireOutputAsync("indexes duplicates sender-address", "exit code 1: \"x\"\tsender/1 \"x\"\tsender/2");

        await ClaimAsync(it, 2, "y", "ok");
        await ClaimAsync(it, 2, "x", nameof(DuplicateKeyException));
        await it.RequireOutputAsync("indexes duplicates sender-address", "exit code 0");
    }

    [Scenario]
    public static async Task An_import_and_a_revert_end_with_the_duplicates_that_they_were_allowed_to_make(Simulation sim)
    {
        var it = await StartAloneAsync(sim, SenderRules.Unique);
        var (export, good, bad) = (it.Terminal.NewFile(), it.Terminal.NewFile(), it.Terminal.NewFile());
        await ClaimAsync(it, 1, "x", "ok");
        await it.Terminal.RequireAsync($"export {export} --type sender");
        await it.Terminal.RequireAsync($"import {export} --overwrite");
        await it.Terminal.RequireAsync($"backup {good}");
        await ClaimAsync(it, 1, "y", "ok");
        await it.Terminal.RequireAsync($"backup {bad}");
        await ClaimAsync(it, 2, "x", "ok");

        foreach (var command in (string[])[$"state revert --to {good} --bad {bad} --yes", $"import {export} --overwrite"])
        {
            var reply = await it.Terminal.RunAsync($"{command} --allow-duplicates");
            sim.Require(reply.IsDone && reply.Says("\"x\"  sender/1") && reply.Says("\"x\"  sender/2"), $"{reply}");
            await it.RequireOutputAsync("indexes duplicates sender-address", "exit code 1: \"x\"\tsender/1 \"x\"\tsender/2");
            await ClaimAsync(it, 1, "y", "ok");
        }
    }

    [Scenario]
    public static Task A_leader_of_a_build_with_other_keys_gives_no_key_twice(Simulation sim) =>
        RequireNoDuplicateInRepairAsync(sim, same: 0);

    [Scenario]
    public static Task An_index_is_incomplete_from_the_first_difference_until_it_is_repaired(Simulation sim) =>
        RequireNoDuplicateInRepairAsync(sim, same: 100);

    [Scenario]
    public static async Task The_refusal_of_a_key_with_a_null_part_names_the_way(Simulation sim)
    {
        var index = new StateIndex<Sender, (string, string?)>("pair", Senders.Stored, Senders.State, state => ("north", state.Address))
        {
            Unique = true,
        };
        var it = await StartWithAsync(sim, index);
        foreach (var (number, address) in new[] { (1, "x"), (3, null) })
        {
            sim.Require(await it.TryClaimAsync(Grain(Senders.Stored, number), address) is null, "The first claim has failed.");
            var error = await it.TryClaimAsync(Grain(Senders.Stored, number + 1), address);
            var hasAdvice = error?.Message.Contains("return no key", StringComparison.Ordinal);
            sim.Require(error is DuplicateKeyException { Index: "pair" } && hasAdvice == address is null, $"{error}");
        }
    }

    [Scenario]
    public static async Task An_error_that_quotes_a_refusal_is_no_duplicate_key(Simulation sim)
    {
        var index = new StateIndex<Sender, string>(
            "plain", Senders.Replicated, Senders.State, key: state => throw new FormatException(state.Address));
        var it = await StartWithAsync(sim, index);
        await it.RequireOutputAsync("indexes find plain", "exit code 0");

        var error = await it.TryClaimAsync(Grain(Senders.Replicated, 1), "Another state has this key of the unique index 'email'.");

        sim.Require(error is OperationRejectedException and not DuplicateKeyException, $"{error}");
    }

    [Scenario]
    public static async Task The_operations_of_a_batch_wait_for_a_build_and_keep_their_order(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Unique);
        sim.Require(await it.TryClaimAsync(Grain(Senders.Replicated, 2), "taken") is null, "The first claim has failed.");
        await it.Terminal.RequireAsync("indexes rebuild courier-address");
        var grain = Grain(Senders.Replicated, 1);
        var outcomes = await it.Deployment.CallAsync(services => Senders.In(services, grain).MoveThrough(["a", "b", "c", "taken"]));
        var address = (await it.Deployment.CallAsync(services => Senders.In(services, grain).Read())).Address;
        sim.Require(outcomes is ["ok", "ok", "ok", nameof(DuplicateKeyException)] && address == "c", $"{string.Join(' ', outcomes)}: {address}");
    }

    [Scenario]
    public static async Task Shards_and_a_migration_are_refused_beside_a_unique_index(Simulation sim)
    {
        var it = await StartAloneAsync(sim, SenderRules.Unique);
        var settings = it.World.Settings;
        await ClaimAsync(it, 1, "x", "ok");
        await it.RequireOutputAsync("move storage/Default --shards 2 --yes", "Index 'sender-address' of 'storage/Default' is unique");
        await RequireRefusalAsync(settings with { Store = StorePhase.MovingIn }, "has the migration");
        await RequireRefusalAsync(settings with { HasShards = true, Place = Settings.Set }, "its settings name the shard set");

        await it.Deployment.RestartAsync(settings with { SenderRules = SenderRules.None });
        sim.Require(!(await it.Terminal.RequireAsync("catalog")).Says($"group/{Settings.Set}"), "A refused build has created a set.");
        await it.Terminal.RequireAsync("move storage/Default --shards 2 --yes");
        await RequireRefusalAsync(settings, "the catalog names the shard set");

        async Task RequireRefusalAsync(Settings refused, string expected)
        {
            var silo = it.Silos[0];
            await silo.StopAsync();
            it.Deployment.Settings = refused;
            await silo.StartAsync();
            await sim.Delay(Seconds(1));
            sim.Require(!silo.IsServing && silo.LastExit!.Contains(expected, StringComparison.Ordinal), silo.LastExit ?? "It serves.");
        }
    }

    /// <summary>The next build derives other keys with the same index.</summary>
    /// <param name="same">The number of states at the start of the index whose keys do not change.</param>
    private static async Task RequireNoDuplicateInRepairAsync(Simulation sim, int same)
    {
        const int States = 1500;
        var it = await SenderCluster.StartAsync(sim, SenderRules.None, settings => settings with { Silos = 1, More = Declare(key => key) });
        await Task.WhenAll(Enumerable.Range(0, States).Select(i => ClaimAsync(it, 1000 + i, i < same ? $"name-{i}" : $"NAME-{i}", "ok")));

        // The leader takes writes at once. Its comparison needs some seconds.
        var newer = it.World.Settings with { More = Declare(LowerSlowly) };
        await it.Deployment.RestartAsync(newer);
        while (same > 0 && !sim.Warnings!.Exists(warning => warning.Contains("has other keys", StringComparison.Ordinal)))
            await sim.Delay(Ms(10));
        var claim = it.TryClaimAsync(Grain(Senders.Stored, 1), $"name-{States - 1}");
        await sim.Delay(Seconds(1));
        await ClaimAsync(it, 1000 + States - 2, $"NAME-{States - 2}", "ok");
        var listed = await it.Terminal.RunAsync("indexes duplicates name");
        sim.Require(listed.Says("being repaired"), $"{listed}");
        sim.Require(await claim is not null, "A taken key was accepted.");

        // The next leader completes the repair.
        await it.Deployment.RestartAsync(newer);
        await it.RequireOutputAsync("indexes duplicates name", "exit code 0");
        await ClaimAsync(it, 1, $"name-{States - 1}", nameof(DuplicateKeyException));
        await ClaimAsync(it, 1, "free", "ok");

        string LowerSlowly(string key)
        {
            sim.Scheduler.Compute(Ms(5));
            return key.Replace("NAME", "name", StringComparison.Ordinal);
        }

        static Action<ISiloBuilder> Declare(Func<string, string> keyOf) => silo => silo.AddStateIndex(
            new StateIndex<Sender, string>("name", Senders.Stored, Senders.State, state => keyOf(state.Address!)) { Unique = true });
    }

    private static GrainId Grain(string type, int number) => GrainId.Create(type, $"{number}");

    private static Task<SenderCluster> StartAloneAsync(Simulation sim, SenderRules rules) =>
        SenderCluster.StartAsync(sim, rules, settings => settings with { Silos = 1 });

    private static Task<SenderCluster> StartWithAsync(Simulation sim, StateIndex index) =>
        SenderCluster.StartAsync(sim, SenderRules.None, settings => settings with { More = silo => silo.AddStateIndex(index) });

    private static async Task ClaimAsync(SenderCluster it, int number, string address, string expected)
    {
        var error = await it.TryClaimAsync(Grain(Senders.Stored, number), address);
        it.World.Sim.Require((error?.GetType().Name ?? "ok") == expected, $"Grain {number} claims '{address}': {error?.ToString() ?? "ok"}");
    }
}
