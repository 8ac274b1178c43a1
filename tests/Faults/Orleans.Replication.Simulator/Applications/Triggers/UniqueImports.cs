using System.Text.Json.Nodes;
using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cli;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Simulator.Applications;

/// <summary><c>import</c>, <c>state put</c> and <c>state revert</c> refuse a duplicate key before they write.</summary>
internal sealed class UniqueImports(SenderCluster it, string type)
{
    public enum Kept
    {
        InStorage,
        Replicated,
    }

    private Simulation Sim => it.World.Sim;

    [Scenario]
    public static async Task An_import_is_refused_if_its_result_has_a_new_duplicate(Simulation sim, Kept kept)
    {
        var test = await StartAsync(sim, kept);
        await test.ClaimAsync("1=x 2=y");

        var taken = await test.WriteAsync("3=free 4=x");
        foreach (var options in (string[])["", "--check", "--overwrite", "--keep-existing", "--if-unchanged"])
            await test.RequireRefusalAsync($"import {taken} {options}", "x", 1, 4);
        await test.RequireRefusalAsync($"import {await test.WriteAsync("3=new 4=new")}", "new", 3, 4);
        await test.RequireRefusalAsync($"state put {await test.WriteAsync("3=y")}", "y", 2, 3);

        // A line that is not written releases nothing. Neither does one of two lines for a state.
        var passed = await test.WriteAsync("1=z 3=x");
        await test.RequireRefusalAsync($"import {passed} --keep-existing", "x", 1, 3);
        await test.RequireRefusalAsync($"import {passed} --if-unchanged", "x", 1, 3);
        await test.RequireRefusalAsync($"import {passed} --overwrite --from-line 2", "x", 1, 3);
        await test.RequireRefusalAsync($"import {await test.WriteAsync("1=z 1=x 3=x")} --overwrite", "x", 1, 3);

        await test.RequireDoneAsync($"import {await test.WriteAsync("1=y 3=z")} --keep-existing", "1=x 2=y 3=z");
        await test.RequireDoneAsync($"import {await test.WriteAsync("1=y 2=x")} --overwrite", "2=x 1=y 3=z");
        await test.RequireDoneAsync($"import {await test.WriteAsync("4=x 2=")} --overwrite", "4=x 1=y 3=z");
        var etag = await test.ReadETagAsync(1);
        await test.RequireRefusalAsync($"state put {await test.WriteAsync("1=z")} --etag {etag}", "z", 1, 3);
        await test.RequireDoneAsync($"state put {await test.WriteAsync("1=y")} --etag {etag}", "4=x 1=y 3=z");
    }

    [Scenario]
    public static async Task The_first_and_the_last_line_of_a_large_file_are_judged_together(Simulation sim)
    {
        var test = await StartAsync(sim, Kept.InStorage);
        await test.ClaimAsync("1=x 2=y");
        var between = string.Join(' ', Enumerable.Range(100, 30).Select(number => $"{number}="));

        await test.RequireRefusalAsync($"import {await test.WriteAsync($"3=z {between} 4=z", padding: 50_000)}", "z", 3, 4);
        await test.RequireDoneAsync($"import {await test.WriteAsync($"1=y {between} 2=x", padding: 50_000)} --overwrite", "2=x 1=y");
    }

    [Scenario]
    public static async Task A_revert_is_refused_if_its_result_has_a_new_duplicate(Simulation sim, Kept kept)
    {
        var test = await StartAsync(sim, kept);
        await test.ClaimAsync("1=x 2=y");
        var good = await test.BackUpAsync();
        await test.ClaimAsync("1=free 2=x 1=y");
        var swapped = $"state revert --to {good} --bad {await test.BackUpAsync()} --yes";
        await test.RequireRefusalAsync($"{swapped} {test.GrainOf(1)}", "x", 1, 2);
        await test.RequireRefusalAsync($"{swapped} {test.GrainOf(1)} --member Address", "x", 1, 2);
        await test.RequireDoneAsync($"{swapped} --member Address", "1=x 2=y");

        // The revert deletes the state that has the key now.
        await test.ClaimAsync("1=z 3=x");
        var bad = await test.BackUpAsync();
        var revert = $"state revert --to {good} --bad {bad} --yes";
        await test.RequireRefusalAsync($"{revert} --member Address --dry-run", "x", 1, 3);
        await test.RequireDoneAsync(revert, "1=x 2=y");

        // A state that was written after the second backup stays.
        await test.ClaimAsync("1=z");
        revert = $"state revert --to {good} --bad {await test.BackUpAsync()} --yes";
        await test.ClaimAsync("4=x");
        foreach (var options in (string[])["", "--dry-run", "--whole-grains false", "--member Address"])
            await test.RequireRefusalAsync($"{revert} {options}", "x", 1, 4);
    }

    [Scenario]
    public static async Task Duplicates_from_before_are_no_reason_to_refuse_an_import(Simulation sim)
    {
        var test = await StartAsync(sim, Kept.InStorage);
        var twice = await test.WriteAsync("1=x 2=x");
        await test.RequireDoneAsync($"import {twice} --allow-duplicates", "1=x 2=x");

        var check = await test.RunAsync($"import {twice} --overwrite --check");
        sim.Require(check.Says("and then exits with 1") && check.Says($"\"x\"  {test.GrainOf(2)}"), $"{check}");
        var again = await test.RunAsync($"import {twice} --overwrite");
        sim.Require(again.ExitCode == 1 && again.Says("The states are written, but several"), $"{again}");
        await test.RequireRefusalAsync($"import {await test.WriteAsync("1=y 3=x")} --overwrite", "x", 2, 3);
        await test.RequireDoneAsync($"import {await test.WriteAsync("1=y 2=z 3=x")} --overwrite", "3=x 1=y 2=z");
    }

    [Scenario]
    public static async Task Each_unique_index_is_checked_and_an_incomplete_one_refuses(Simulation sim)
    {
        var initial = new StateIndex<Sender, string>("initial", Senders.Stored, Senders.State, state => state.Address?[..2])
        {
            Unique = true,
        };
        var test = await StartAsync(sim, Kept.InStorage, silo => silo.AddStateIndex(initial));
        await test.ClaimAsync("1=abc");
        await test.RequireRefusalAsync($"import {await test.WriteAsync("2=abd")}", "ab", 1, 2);

        // The second selector fails for one letter.
        var skipped = await test.WriteAsync("2=a");
        await RequireUncheckedAsync($"import {skipped}");
        await test.RequireDoneAsync($"import {skipped} --allow-duplicates", "2=a 1=abc");
        await RequireUncheckedAsync($"import {await test.WriteAsync("3=free")}");
        await test.RequireDoneAsync($"import {await test.WriteAsync("2=good")} --overwrite", "1=abc 2=good");

        async Task RequireUncheckedAsync(string command)
        {
            var reply = await test.RunAsync(command);
            sim.Require(!reply.IsDone && reply.Says("'initial' cannot be checked") && reply.Says("Nothing was written"), $"{reply}");
        }
    }

    [Scenario]
    public static async Task An_import_whose_last_check_gets_no_answer_does_not_report_success(Simulation sim)
    {
        var test = await StartAsync(sim, Kept.InStorage, FailSurvey);

        var reply = await test.RunAsync($"import {await test.WriteAsync("1=x")}");

        sim.Require(reply.ExitCode == 1 && reply.Says("The states are written, but the unique indexes could not be checked"), $"{reply}");
        sim.Require(!reply.Says("Nothing was written"), $"{reply}");

        static void FailSurvey(ISiloBuilder silo) => silo.Services.AddSingleton<IRuleAdministration, UnavailableRules>();
    }

    [Scenario]
    public static Task Keys_beyond_the_memory_limit_are_compared_in_files(Simulation sim)
    {
        using var keys = new PlannedKeys(scratch: null, maxBucketBytes: 100);
        keys.Add(Enumerable.Range(0, 2000).Select(number => Take(key: number, grain: number)));
        keys.Add([Take(key: 0, grain: 2000), Take(key: 1999, grain: 2001), Take(key: 7, grain: 7)]);

        var found = string.Join(' ', keys.FindDuplicates().SelectMany(one => one.Grains).Order(StringComparer.Ordinal));

        sim.Require(found == "g/0 g/1999 g/2000 g/2001", found);
        return Task.CompletedTask;

        static KeyUse Take(int key, int grain) => new()
        {
            Key = ByteString.CopyFromUtf8($"{key}"),
            Grain = new() { Type = ByteString.CopyFromUtf8("g"), Key = ByteString.CopyFromUtf8($"{grain}") },
            Role = KeyRole.Takes,
        };
    }

    private static async Task<UniqueImports> StartAsync(Simulation sim, Kept kept, Action<ISiloBuilder>? more = null)
    {
        var cluster = await SenderCluster.StartAsync(sim, SenderRules.Unique, settings => settings with { Silos = 1, More = more });
        return new(cluster, kept == Kept.InStorage ? Senders.Stored : Senders.Replicated);
    }

    /// <param name="states">For example <c>1=x 2=</c>: grain 1 has the address x, and grain 2 has none.</param>
    private static IEnumerable<(string Key, string? Address)> Parse(string states) =>
        states.Split(' ').Select(state => state.Split('=')).Select(parts => (parts[0], parts[1].Length > 0 ? parts[1] : null));

    private string GrainOf(int number) => $"{type}/{number}";

    private Task<Reply> RunAsync(string command) => it.Terminal.RunAsync(command);

    private async Task ClaimAsync(string states)
    {
        foreach (var (key, address) in Parse(states))
        {
            var error = await it.TryClaimAsync(GrainId.Create(type, key), address);
            Sim.Require(error is null, $"{error}");
        }
    }

    /// <returns>The path of a file with these states.</returns>
    private async Task<string> WriteAsync(string states, int padding = 0)
    {
        var file = it.Terminal.NewFile();
        await File.WriteAllLinesAsync(file, Parse(states).Select(state => new JsonObject
        {
            ["grain"] = $"{type}/{state.Key}",
            ["name"] = Senders.State,
            ["value"] = new JsonObject { ["Address"] = state.Address, ["Prices"] = new JsonObject { [new string('p', padding + 1)] = 1 } },
        }.ToJsonString()));
        return file;
    }

    private async Task<string> BackUpAsync()
    {
        var file = it.Terminal.NewFile();
        await it.Terminal.RequireAsync($"backup {file}");
        return file;
    }

    private async Task<string> ReadETagAsync(int number) =>
        (await it.Terminal.RequireAsync($"state list --type {type} --prefix {number}")).Output.Split('\t')[3];

    private async Task RequireRefusalAsync(string command, string key, int one, int other)
    {
        var before = await it.Terminal.RequireAsync($"state list --type {type}");
        var reply = await RunAsync(command);
        var after = await it.Terminal.RequireAsync($"state list --type {type}");
        Sim.Require(after.Output == before.Output, $"'{command}' has written: {reply}");
        var namesBoth = reply.Says($"\"{key}\"  {GrainOf(one)}") && reply.Says($"\"{key}\"  {GrainOf(other)}");
        Sim.Require(reply.ExitCode == 1 && namesBoth && reply.Says("--allow-duplicates"), $"{command}: {reply}");
    }

    /// <param name="states">The states with an address afterwards, in the order of the index.</param>
    private async Task RequireDoneAsync(string command, string states)
    {
        var reply = await RunAsync(command);
        Sim.Require(reply.IsDone, $"{command}: {reply}");
        var found = await it.Terminal.RequireAsync($"indexes find {type}-address");
        var expected = string.Concat(Parse(states).Select(state => $"\"{state.Address}\"\t{type}/{state.Key}{Environment.NewLine}"));
        Sim.Require(found.Output == expected, $"{command}: {found}");
    }

    private sealed class UnavailableRules : IRuleAdministration
    {
        public Task<RulesReply> AnswerAsync(RulesRequest request, CancellationToken cancellationToken) =>
            throw new ReplicationUnavailableException("No answer. Nothing was written.");

        public Task AddSizesAsync(IReadOnlyList<IndexStatus> described, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
