using System.CommandLine;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Simulator;

const int CannotRun = 3;

if (args is ["worker", var workerFolder, var broken])
    return Worker.Run(workerFolder, broken);

var seed = Number("--seed", "The first seed. Without --seeds or --minutes, the only one. Default: a random one.", least: 0);
var seeds = Number("--seeds", "How many seeds to run.", least: 1);
var minutes = Number("--minutes", "Starts seeds for this time. Default: 1, unless --seed or --seeds is given.", least: 1);
var workers = Number("--workers", "How many seeds run at a time. Default: the number of processors.", least: 1);
var only = new Option<string>("--only") { Description = "Runs only this world, or the scenarios or breaks with this text." };
var scenarios = new Option<bool>("--scenarios") { Description = "Runs all scenarios, instead of random worlds." };
var breaks = new Option<bool>("--breaks") { Description = "Breaks the product's rules on purpose. The seeds must find each break." };
var classes = new Option<string[]>("--classes")
{
    Description = "With --breaks: runs only the breaks in these classes of the product.",
    AllowMultipleArgumentsPerToken = true,
};
var checkBreaks = new Option<bool>("--check-breaks") { Description = "Checks that each break can be applied. Runs none." };
var twice = new Option<bool>("--twice") { Description = "Runs each seed again in another process, and compares the traces." };
var keepGoing = new Option<bool>("--keep-going") { Description = "Goes on after a violation, and prints one line for each." };
var log = new Option<LogLevel?>("--log") { Description = "Prints the whole history, with the product's log from this level on." };
var command = new RootCommand("Runs the product on one thread, in virtual time, under random faults.")
{
    seed, seeds, minutes, workers, only, scenarios, breaks, classes, checkBreaks, twice, keepGoing, log,
};
command.SetAction(async (given, _) =>
{
    if (given.GetValue(checkBreaks))
        return BreakCheck.Run(Breaks.All) ? 0 : 1;
    var folder = Directory.CreateTempSubdirectory("orleans-replication-shim-");
    try
    {
        return await RunAsync(given, WorkerProcess.CompileShim(folder.FullName));
    }
    catch (PlatformNotSupportedException e)
    {
        Console.WriteLine($"The simulator is skipped: {e.Message}.");
        return CannotRun;
    }
    finally
    {
        folder.Delete(recursive: true);
    }
});
return await command.Parse(args).InvokeAsync();

async Task<int> RunAsync(ParseResult given, string shim)
{
    var filter = given.GetValue(only);
    var parallel = given.GetValue(workers) ?? Environment.ProcessorCount;
    if (given.GetValue(breaks))
    {
        List<Break> chosen = [.. Breaks.All.Where(one => one.Name.Contains(filter ?? "", StringComparison.OrdinalIgnoreCase))];
        if (given.GetValue(classes) is [_, ..] classNames)
        {
            chosen.RemoveAll(one => !classNames.Any(one.Changes));
            foreach (var name in classNames.Where(name => !chosen.Exists(one => one.Changes(name))))
                Console.WriteLine($"No chosen break changes a class '{name}'.");
        }

        var areFound = await BreakSearch.RunAsync(
            shim, chosen, given.GetValue(seed) ?? 1, given.GetValue(seeds) ?? 1000, parallel, given.GetValue(log));
        return areFound && chosen.Count > 0 ? 0 : 1;
    }

    var isScripted = given.GetValue(scenarios) || (filter is not null && !Catalog.WorldNames.Contains(filter));
    List<string?> names = isScripted
        ? [.. Catalog.ScenarioNames.Where(name => name.Contains(filter ?? "", StringComparison.OrdinalIgnoreCase))]
        : [filter];
    if (names.Count == 0)
    {
        Console.Error.WriteLine($"No world or scenario is named '{filter}'. The worlds are: {string.Join(", ", Catalog.WorldNames)}.");
        return 2;
    }

    var isSingle = given.GetValue(minutes) is null && (given.GetValue(seed) is not null || isScripted);
    var first = given.GetValue(seed) ?? (isScripted ? 1 : Random.Shared.Next(1_000_000_000));
    var count = (int)Math.Min(given.GetValue(seeds) ?? (isSingle ? 1 : int.MaxValue), int.MaxValue - (long)first + 1);
    var limit = given.GetValue(minutes) ?? (isSingle || given.GetValue(seeds) is not null ? null : 1);
    var campaign = new Campaign(shim, parallel)
    {
        Duration = limit is null ? null : TimeSpan.FromMinutes(limit.Value),
        KeepsGoing = given.GetValue(keepGoing),
        ListsAll = count == 1,
    };
    Console.WriteLine($"The first seed is {first}.");
    var outcomes = await campaign.RunAsync(
        Enumerable.Range(first, count).SelectMany(number => names.Select(name => new Job(number, name, given.GetValue(log)))));
    if (given.GetValue(twice))
        await campaign.RepeatAsync(outcomes);
    campaign.PrintSummary();
    return campaign.Failed == 0 ? 0 : 1;
}

static Option<int?> Number(string name, string description, int least)
{
    var option = new Option<int?>(name) { Description = description };
    option.Validators.Add(result =>
    {
        if (result.Tokens is [var token] && !(int.TryParse(token.Value, out var value) && value >= least))
            result.AddError($"{name} must be a whole number of at least {least}.");
    });
    return option;
}
