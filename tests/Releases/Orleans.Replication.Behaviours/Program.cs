// Prints one line for each fact that a behaviour observes, always in the same order.
//   Orleans.Replication.Behaviours TOOL [PART-OF-A-NAME...]
// TOOL is the orleans-replication.dll of the same release. Errors and times go to the standard error. LOG=Warning
// shows more of the silos' logs there. The exit code is 1 if a behaviour has failed, and 2 for wrong arguments.

if (args is not [var toolPath, .. var parts] || !File.Exists(toolPath))
{
    Console.Error.WriteLine("usage: Orleans.Replication.Behaviours PATH/orleans-replication.dll [PART-OF-A-NAME...]");
    Environment.ExitCode = 2;
    return;
}

var runner = new Runner(new Tool(Path.GetFullPath(toolPath)));
var results = await runner.RunAsync(name => parts is [] || parts.Any(name.Contains));
foreach (var line in results.SelectMany(facts => facts.Lines))
    Console.WriteLine(line);

// The silos of a behaviour that hangs still have threads, which would keep the process alive.
Environment.Exit(results.Count == 0 ? 2 : results.Any(facts => facts.HasFailed) ? 1 : 0);
