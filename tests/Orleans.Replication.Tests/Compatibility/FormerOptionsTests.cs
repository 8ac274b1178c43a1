using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Hosting;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Compatibility;

/// <summary>The option names of the first release.</summary>
public sealed class FormerOptionsTests
{
    [Fact]
    public void Former_names_in_the_configuration_apply_with_one_line_each()
    {
        var (options, lines) = Validate(null, ("LogChunkBytes", "131072"), ("OperationsVersion", "1"));

        Assert.Equal(131072, options.LogSegmentBytes);
        Assert.Collection(
            lines,
            line => Assert.Contains("OperationsVersion is 1", line, StringComparison.Ordinal),
            line => Assert.Contains("now named LogSegmentBytes", line, StringComparison.Ordinal));
    }

    [Fact]
    public void Former_names_in_code_apply_with_one_line_each()
    {
        var (options, lines) = Validate(options => (options.LogChunkBytes, options.OperationsVersion) = (131072, 3));

        Assert.Equal((131072, 3, 2), (options.LogSegmentBytes, options.OperationsVersion, lines.Count));
    }

    [Fact]
    public void Current_names_cause_no_line() => Assert.Empty(Validate(null, ("LogSegmentBytes", "131072")).Lines);

    [Fact]
    public void The_current_name_wins_in_a_configuration_with_both() =>
        Assert.Equal(262144, Validate(null, ("LogChunkBytes", "131072"), ("LogSegmentBytes", "262144")).Options.LogSegmentBytes);

    [Fact]
    public void An_operations_version_below_1_is_refused()
    {
        var error = Assert.Throws<ReplicationConfigurationException>(() => Validate(null, ("OperationsVersion", "0")));

        Assert.Contains("OperationsVersion is 0", error.Message, StringComparison.Ordinal);
    }

    private static (RaftReplicationOptions Options, List<string> Lines) Validate(
        Action<RaftReplicationOptions>? configure, params (string Name, string Value)[] settings)
    {
        var log = new RecordingLogger();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection(settings.Select(s => KeyValuePair.Create($"Orleans:Replication:{s.Name}", (string?)s.Value)));
        builder.Services.AddSingleton<ILogger<RaftReplicationOptions>>(log);
        builder.UseOrleans(silo => silo.UseSmallCaches().UseRaftClustering().AddRaftReplication(configure).AddRaftReplication());
        using var host = builder.Build();
        foreach (var validator in host.Services.GetServices<IConfigurationValidator>().OfType<FormerOptionsValidator>())
            validator.ValidateConfiguration();
        return (host.Services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value, log.Lines);
    }

    private sealed class RecordingLogger : ILogger<RaftReplicationOptions>
    {
        public List<string> Lines { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            Lines.Add(formatter(state, exception));
    }
}
