using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The roles of operators, and the audit log, with the real commands.</summary>
internal static class Operators
{
    private const string Key = "ann\u001b[31m";

    [Scenario]
    public static async Task Each_role_runs_its_commands_and_the_log_names_each_act_but_no_value(Simulation sim)
    {
        List<string> log = [];
        var it = await StartAsync(sim, log);
        await it.WriteAsync("customer-7", true, "secret-tag");
        await it.RequireHitsAsync(true, "secret-tag:customer-7");
        var (terminal, file) = (it.World.Terminal, it.World.Terminal.NewFile());
        string[][] ofRoles =
        [
            [
                "status", $"can-stop {it.Silos[0].PeerId}", "usage", "members", "settings", "catalog", "shards", "streams",
                "stores", "move", "incarnations", "indexes", "expiry",
            ],
            [
                "state list", "state get visitor/customer-7", "indexes find replicated-tags secret-tag",
                $"export {file} --type visitor", $"backup {terminal.NewFile()}",
            ],
            [
                $"import {file} --if-unchanged",
                $"import {file} --overwrite", "settings set --max-command-bytes 5000000", "snapshot",
                "indexes rebuild replicated-tags", "state delete-all --type visitor --yes", "transfer",
            ],
        ];
        foreach (var (needed, command) in ofRoles.SelectMany((commands, role) => commands.Select(one => ((OperatorRole)role, one))))
        {
            foreach (var role in Enum.GetValues<OperatorRole>().Where(role => role <= needed))
            {
                terminal.Token = TokenOf(role);
                var reply = await terminal.RunAsync(command);
                var isRefused = reply.ExitCode == 1 && reply.Says($"has the role {role}, and this command needs {needed}");
                sim.Require(role == needed ? reply.IsDone : isRefused, $"{role}, {command}: {reply}");
            }
        }

        string[] expected =
        [
            "monitor (Monitor): read all entries of visitor/customer-7: refused",
            "reader (Reader): read all entries of visitor/customer-7: begins",
            "reader (Reader): read all entries of visitor/customer-7: done, 1 entry",
            "reader (Reader): plan delete-all all entries of type visitor: refused",
            "administrator (Administrator): import the lines from 1: done, 'visits' of visitor/customer-7",
            "administrator (Administrator): import the lines from 1: done, 0 written of 'visits' of visitor/customer-7",
            "administrator (Administrator): delete-all all entries of type visitor: done, 1 entry",
        ];
        var all = string.Join('\n', log);
        sim.Require(expected.All(line => all.Contains(line, StringComparison.Ordinal)), all);
        sim.Require(!all.Contains("secret", StringComparison.Ordinal) && !all.Contains("show", StringComparison.Ordinal), all);
    }

    [Scenario]
    public static async Task A_monitor_sees_no_key_of_a_grain_and_a_reader_sees_it_escaped(Simulation sim)
    {
        List<string> log = [];
        var it = await StartAsync(sim, log, hasRules: false);
        await it.WriteAsync(Key, true, VisitorGrain.Poison);
        await it.RollOutAsync(TimeSpan.FromDays(30));
        await it.RequireAsync(it.FindAlarmAsync, "skipped a state");

        it.World.Terminal.Token = TokenOf(OperatorRole.Reader);
        foreach (var command in (string[])["status", "indexes", "indexes find replicated-tags", $"state get visitor/{Key}x"])
        {
            var reply = await it.World.Terminal.RunAsync(command);
            sim.Require(reply.Says(@"ann\u001b") && !reply.Says(Key), $"{command}: {reply}");
        }

        sim.Require(log.Exists(line => line.Contains(@"visitor/ann\u001b", StringComparison.Ordinal)), string.Join('\n', log));
        it.World.Terminal.Token = TokenOf(OperatorRole.Monitor);
        foreach (var command in (string[])["status", "status --json", "indexes", "indexes --json"])
        {
            var reply = await it.World.Terminal.RunAsync(command);
            sim.Require(reply.Says("need the role Reader") && !reply.Says("visitor/ann"), $"{command}: {reply}");
        }
    }

    [Scenario]
    public static async Task A_placeholder_as_a_token_gives_no_access_and_raises_an_alarm(Simulation sim)
    {
        const string Placeholder = "${SUPPORT_READER_TOKEN}";
        var settings = Settings.Default(sim) with
        {
            More = silo => silo.Configure<RaftReplicationOptions>(AddOperators).Configure<RaftReplicationOptions>(
                options => options.Operators["support"] = new() { Role = OperatorRole.Reader, Token = Placeholder }),
        };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();

        world.Terminal.Token = Placeholder;
        var reply = await world.Terminal.RunAsync("state list");
        sim.Require(!reply.IsDone && reply.Says("token"), $"{reply}");
        world.Terminal.Token = TokenOf(OperatorRole.Reader);
        await world.Terminal.RequireAsync("state list");
        var alarm = await world.Deployment.Silos[0].FindAlarmAsync("settings") ?? "There is no alarm.";
        sim.Require(alarm.Contains("Operators:support:Token is a placeholder", StringComparison.Ordinal), alarm);
    }

    private static string TokenOf(OperatorRole role) => $"the-secret-of-the-{role}";

    private static void AddOperators(RaftReplicationOptions options)
    {
        foreach (var role in Enum.GetValues<OperatorRole>())
            options.Operators[$"{role}".ToLowerInvariant()] = new() { Role = role, Token = TokenOf(role) };
    }

    private static Task<RuledCluster> StartAsync(Simulation sim, List<string> log, bool hasRules = true) =>
        RuledCluster.StartAsync(sim, settings => settings with
        {
            Expiry = hasRules ? TimeSpan.FromDays(30) : null,
            More = silo => silo.Configure<RaftReplicationOptions>(AddOperators)
                .Services.AddSingleton<ILoggerFactory>(_ => new LoggerFactory([new AuditLog(log)])),
        });

    private sealed class AuditLog(List<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) =>
            categoryName == LogCategories.Audit ? this : Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (IsEnabled(logLevel))
                lines.Add(formatter(state, exception));
        }

        public void Dispose()
        {
        }
    }
}
