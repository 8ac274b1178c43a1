using System.CommandLine;
using Orleans.Replication.BinaryClasses.Classes;
using Orleans.Replication.BinaryClasses.Rule;
using Orleans.Replication.BinaryClasses.Runs;

var seed = new Option<int>("--seed") { Description = "Chooses the classes and their values.", DefaultValueFactory = _ => 1 };
var count = new Option<ushort>("--classes") { Description = "The number of pairs of classes.", DefaultValueFactory = _ => 40 };
var show = new Option<ushort?>("--show") { Description = "Runs only this pair, and prints its source and its errors." };
var rule = new Option<bool>("--rule") { Description = "Writes single classes with all three serializers, in place of pairs." };
var command = new RootCommand("Generates pairs of classes that differ by an edit. Their binary reads and contracts must agree.")
{
    seed, count, show, rule,
};
command.SetAction(given => given.GetValue(rule) ? RunRuleAsync(given) : RunAsync(given));
return await command.Parse(args).InvokeAsync();

async Task<int> RunAsync(ParseResult given)
{
    var pairs = given.GetValue(show) is { } number
        ? ClassPair.Generate(given.GetValue(seed), number + 1)[^1..]
        : ClassPair.Generate(given.GetValue(seed), given.GetValue(count));
    var builds = await Build.CompileAsync(pairs);
    await using var former = builds[0];
    await using var next = builds[1];
    var trials = new Trial[pairs.Length];
    await Parallel.ForAsync(0, pairs.Length, async (index, _) => trials[index] = await Trial.RunAsync(pairs[index], former, next));
    await RowTrials.RunAsync(trials, next);
    if (given.GetValue(show) is not null)
        Report.Show(trials[0]);
    return Report.Summarize(trials) == 0 ? 0 : 1;
}

async Task<int> RunRuleAsync(ParseResult given)
{
    var shown = given.GetValue(show);
    var classes = RuleClass.Generate(given.GetValue(seed), shown + 1 ?? given.GetValue(count));
    if (shown is not null)
        Console.WriteLine(classes[^1].Source);
    return await RuleRun.RunAsync(shown is null ? classes : classes[^1..], showsAll: shown is not null) == 0 ? 0 : 1;
}
