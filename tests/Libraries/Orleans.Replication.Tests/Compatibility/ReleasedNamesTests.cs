using System.Reflection;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Tables;
using Orleans.Replication.Tests.Architecture;
using Orleans.Replication.Tests.Silos;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Compatibility;

/// <summary>The names of internal types that other silos, stored data or users see must not follow a move to another folder.</summary>
public sealed class ReleasedNamesTests
{
    private const BindingFlags AllInstance = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic;

    [Theory]
    [InlineData(typeof(IReplicationHost), "Orleans.Replication.Rpc.ReplicaElsewhereException")]
    [InlineData(typeof(IReplicationHost), "Orleans.Replication.Rpc.ServiceRefusedException")]
    [InlineData(typeof(IReplicationHost), "Orleans.Replication.Tables.UnreadableStateException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.DialFailedException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.IdentityFileException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.NegotiationFailedException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.PeerIdMismatchException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.PeerNotAllowedException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.PeerNotConnectedException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.ResourceLimitExceededException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.StreamLimitExceededException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.YamuxGoAwayException")]
    [InlineData(typeof(Libp2pHost), "Orleans.Replication.Libp2p.YamuxProtocolException")]
    public void An_exception_that_a_grain_call_can_carry_has_its_released_name(Type inPackage, string name) =>
        Assert.NotNull(inPackage.Assembly.GetType(name));

    /// <summary>A silo of release 0.9.0 does not have that assembly.</summary>
    [Fact]
    public void An_exception_of_the_values_is_sent_without_the_name_of_their_assembly()
    {
        using var folder = new TestFolder();
        using var silo = new HostBuilder()
            .UseOrleans(silo => silo.UseRaftClustering().AddRaftReplication(options => options.DataDirectory = folder.Sub("silo")))
            .Build();
        var serializer = silo.Services.GetRequiredService<Serializer>();

        var sent = serializer.SerializeToArray<Exception>(new UnreadableStateException("Malformed."));

        Assert.DoesNotContain(SiloPackage.Values.GetName().Name!, Encoding.UTF8.GetString(sent), StringComparison.Ordinal);
        Assert.Contains("Malformed.", serializer.Deserialize<Exception>(sent)!.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Internal_types_that_Orleans_serializes_have_an_alias()
    {
        var serialized = SiloPackage.Types
            .Where(type => !type.IsVisible && !type.IsAssignableTo(typeof(Orleans.Runtime.GrainReference)))
            .Where(type => type.IsDefined(typeof(GenerateSerializerAttribute), inherit: false) || type.IsAssignableTo(typeof(IAddressable)))
            .ToList();

        Assert.NotEmpty(serialized);

        // Orleans refuses an alias on a grain class. Its grain type is the name that is sent.
        Assert.All(serialized, type => Assert.True(
            type.IsDefined(type.IsAssignableTo(typeof(Grain)) ? typeof(GrainTypeAttribute) : typeof(AliasAttribute), inherit: false)));
    }

    [Fact]
    public void No_logger_takes_its_category_from_an_internal_type() => Assert.Empty(
        from type in SiloPackage.Types
        from parameter in type.GetConstructors(AllInstance).SelectMany(constructor => constructor.GetParameters())
        where parameter.ParameterType.IsAssignableTo(typeof(ILogger)) && !parameter.ParameterType.IsVisible
        select type);

    [Fact]
    public async Task A_filter_for_a_released_category_still_selects_its_messages()
    {
        using var folder = new TestFolder();
        using var log = new Messages();
        await using var silo = TestSilo.Create(silo => silo
            .UseRaftClustering()
            .AddRaftReplication(options => options.DataDirectory = folder.Sub("silo"))
            .ConfigureLogging(logging => logging.AddProvider(log)
                .AddFilter<Messages>(null, LogLevel.None)
                .AddFilter<Messages>("Orleans.Replication.Groups.ReplicationHost", LogLevel.Information)));

        await silo.StartAsync();

        Assert.Contains(log.All, message => message.StartsWith("Replication started", StringComparison.Ordinal));
    }

    private sealed class Messages : ILoggerProvider, ILogger
    {
        public System.Collections.Concurrent.ConcurrentQueue<string> All { get; } = new();

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            All.Enqueue(formatter(state, exception));

        public void Dispose()
        {
        }
    }
}
