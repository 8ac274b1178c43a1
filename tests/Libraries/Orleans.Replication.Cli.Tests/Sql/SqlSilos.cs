using System.Collections.Concurrent;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <param name="Output">The standard output, with \n between its lines and none after the last.</param>
internal sealed record ToolResult(int Code, string Output, string Error);

/// <summary>Silos with JSON, binary and sharded storage, and an operator for each role. The tool runs in this process.</summary>
public class SqlSilos : TestSilos
{
    private readonly ConcurrentQueue<string> _audit;

    public SqlSilos()
        : this(1, silo => AddProviders(silo), [])
    {
    }

    internal SqlSilos(short count, Action<ISiloBuilder> configure, ConcurrentQueue<string> audit)
        : base(count, silo => configure(AddOperators(silo, audit))) => _audit = audit;

    internal IEnumerable<string> Audit => _audit;

    /// <summary>The number of the silo that the tool names.</summary>
    internal int Asked { get; set; }

    internal string At => this[Asked].Replication.GetAddresses(this[Asked].Replication.PeerId)[0];

    internal static string TokenOf(OperatorRole role) => $"the-token-of-the-tests-for-{role}";

    internal static ISiloBuilder AddProviders(ISiloBuilder silo) => silo
        .Configure<RaftReplicationOptions>(options => options.Shards["parts"] = new() { Count = 3, Replicas = 1 })
        .AddRaftGrainStorage("binary", options => options.UseBinarySerializer = true)
        .AddRaftGrainStorage("sharded", options => options.Group = "parts");

    /// <summary>Runs a query that must succeed, and returns its CSV without the header.</summary>
    internal async Task<string> QueryAsync(string query, params string[] options)
    {
        var result = await SqlAsync([query, "--csv", .. options]);
        Assert.True(result.Code == 0, result.Error);
        return string.Join('\n', result.Output.Split('\n').Skip(1));
    }

    /// <summary>Runs <c>sql</c> as a reader, and checks that it leaves no file behind.</summary>
    internal async Task<ToolResult> SqlAsync(params string[] arguments)
    {
        using var scratch = new TestFolder();
        var result = await RunAsync(OperatorRole.Reader, ["sql", .. arguments, "--scratch", scratch.Path]);
        Assert.Empty(Directory.GetFileSystemEntries(scratch.Path));
        return result;
    }

    /// <summary>Stores lines as they are, also those that no grain would write.</summary>
    internal async Task ImportAsync(params string[] lines)
    {
        using var folder = new TestFolder();
        await File.WriteAllLinesAsync(folder.Sub("lines"), lines);
        var result = await RunAsync(OperatorRole.Administrator, ["import", folder.Sub("lines"), "--unchecked"]);
        Assert.True(result.Code == 0, result.Error);
    }

    internal async Task<ToolResult> RunAsync(OperatorRole role, string[] arguments, bool escapesJson = false)
    {
        using var folder = new TestFolder();
        await File.WriteAllTextAsync(folder.Sub("token"), TokenOf(role));
        using var output = new MemoryStream();
        using var error = new StringWriter();
        var tool = new Tool { Output = error, Error = error, OpenOutput = () => output, EscapesJson = escapesJson, ProcessTerminationTimeout = null };
        var code = await tool.RunAsync([.. arguments, "--at", At, "--token-file", folder.Sub("token")]);
        return new(code, Encoding.UTF8.GetString(output.ToArray()).ReplaceLineEndings("\n").TrimEnd('\n'), error.ToString().TrimEnd());
    }

    private static ISiloBuilder AddOperators(ISiloBuilder silo, ConcurrentQueue<string> audit)
    {
        silo.Services.AddSingleton<ILoggerProvider>(new AuditLog(audit));
        return silo.Configure<RaftReplicationOptions>(options =>
        {
            foreach (var role in Enum.GetValues<OperatorRole>())
                options.Operators[$"{role}"] = new() { Role = role, Token = TokenOf(role) };
        });
    }

    private sealed class AuditLog(ConcurrentQueue<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            lines.Enqueue(formatter(state, exception));

        public void Dispose()
        {
        }
    }
}
