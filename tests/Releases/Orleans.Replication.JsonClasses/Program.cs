using System.CommandLine;
using System.Runtime.Loader;
using Orleans.Replication.JsonClasses;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;
using Orleans.Replication.JsonClasses.Verdicts;

var seed = new Option<int>("--seed") { Description = "Chooses the classes.", DefaultValueFactory = _ => 1 };
var count = new Option<ushort>("--classes") { Description = "The number of classes.", DefaultValueFactory = _ => 140 };
var show = new Option<ushort?>("--show") { Description = "Prints the source, records and readings of this class." };
var stored = new Option<string>("--stored") { Description = "A file with the results of the earlier releases." };
var rewrite = new Option<bool>("--rewrite") { Description = "Runs the earlier releases, and writes the file of --stored." };
var keep = new Option<string>("--keep") { Description = "A folder that keeps compiled classes and outcomes for later runs." };
var job = new Option<string>("--job") { Hidden = true };
var jobFolder = new Option<string>("--job-folder") { Hidden = true };
var command = new RootCommand("Generates state classes, and checks that what a release reads rightly from JSON stays right.")
{
    seed, count, show, stored, rewrite, keep, job, jobFolder,
};
command.Validators.Add(given =>
{
    if (given.GetValue(rewrite) && given.GetResult(stored) is null)
        given.AddError("--rewrite needs --stored.");
    if (given.GetResult(show) is not null && given.GetResult(stored) is not null)
        given.AddError("--show runs all readers. Leave out --stored.");
});
command.SetAction(RunAsync);
return await command.Parse(args).InvokeAsync();

async Task<int> RunAsync(ParseResult given)
{
    var classes = given.GetValue(show) is { } number
        ? StateClass.Generate(given.GetValue(seed), number + 1)[^1..]
        : StateClass.Generate(given.GetValue(seed), given.GetValue(count));
    if (given.GetValue(job) is { } name)
    {
        var chosen = Job.Writes.Concat(Job.Reads).Single(one => $"{one}" == name);
        Worker.Run(new(given.GetRequiredValue(jobFolder), classes), chosen);
        return 0;
    }

    var temporary = Directory.CreateTempSubdirectory("json-classes-");
    try
    {
        var folder = Path.Combine(given.GetValue(keep) ?? temporary.FullName, Workspace.Fingerprint(classes));
        var workspace = new Workspace(folder, classes);
        var trials = await TryAllAsync(given, workspace);
        if (given.GetValue(show) is not null)
            Report.Show(trials[0]);

        // A file that is loaded by its path cannot be deleted on Windows.
        using var image = File.OpenRead(workspace.Library);
        var library = AssemblyLoadContext.Default.LoadFromStream(image);
        var failed = RoundTripReport.Run(library, trials);
        failed.UnionWith(ContractReport.Run(library, trials));
        failed.UnionWith(await RowReport.RunAsync(library, trials));
        return Report.Summarize(trials, failed) == 0 ? 0 : 1;
    }
    finally
    {
        temporary.Delete(recursive: true);
    }
}

async Task<Trial[]> TryAllAsync(ParseResult given, Workspace workspace)
{
    var classes = workspace.Classes;
    var fingerprint = Workspace.Fingerprint(classes);
    var file = given.GetValue(stored);
    var known = file is null || given.GetValue(rewrite) ? null : StoredResults.Read(file, fingerprint, classes.Length);
    var outcomes = await workspace.RunAsync(Array.FindAll(Job.Reads, pair => known is null || !pair.IsEarlier));
    var trials = new Trial[classes.Length];
    foreach (var (index, state) in classes.Index())
    {
        var own = outcomes.ToDictionary(all => all.Key, all => all.Value[index]);
        trials[index] = new(state, own, known?[index] ?? []);
    }

    if (given.GetValue(rewrite))
        StoredResults.Write(file!, fingerprint, trials);
    return trials;
}
