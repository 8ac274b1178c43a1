using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Tests.Compatibility;

/// <summary>What a program of the first release uses, on a real silo with operations version 2.</summary>
public sealed class FirstReleaseProgramTests(FirstReleaseProgramTests.Fixture fixture) : IClassFixture<FirstReleaseProgramTests.Fixture>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private IReplicationGroup Group => fixture.Silo.Services.GetRequiredService<IReplicationGroup>();

    [Fact]
    public async Task An_operation_sees_the_operations_version()
    {
        Assert.Equal(2, await Group.GetState(Draws("version")).ApplyAsync(new Draw(), Cancelled));
        Assert.Equal(2, Group.OperationsVersion);
        Assert.Equal(2, Assert.Single((await fixture.Silo.Group.GetStateMachineVersionsAsync(Cancelled))!.Members).Value);
        Assert.Equal(1, new OperationContext { Index = 1, Timestamp = default, GrainId = default }.Version);
    }

    [Fact]
    public async Task Each_operation_has_another_seed_also_within_a_transaction()
    {
        var state = Draws("seeds");
        await Group.GetState(state).ApplyAsync(new Draw(), Cancelled);
        await Group.TransactAsync(new GroupTransaction().Apply(state, new Draw()).Apply(state, new Draw()), Cancelled);

        var seeds = (await Group.GetState(state).ReadVersionedAsync(cancellationToken: Cancelled)).Value.Seeds;
        Assert.Equal(3, seeds.Distinct().Count());
    }

    [Fact]
    public async Task An_operation_of_a_later_version_is_refused_with_both_versions()
    {
        var state = Group.GetState(Draws("later"));

        var error = await Assert.ThrowsAsync<OperationNotYetAvailableException>(async () => await state.ApplyAsync(new LaterDraw(), Cancelled));
        await Assert.ThrowsAsync<OperationNotYetAvailableException>(
            async () => await Group.TransactAsync(new GroupTransaction().Apply(Draws("later"), new LaterDraw()), Cancelled));

        var serializer = fixture.Silo.Services.GetRequiredService<Serializer>();
        var sent = serializer.Deserialize<OperationNotYetAvailableException>(serializer.SerializeToArray(error))!;
        Assert.Equal((3, 2), (sent.RequiredVersion, sent.VersionInForce));
        Assert.False((await state.ReadVersionedAsync(cancellationToken: Cancelled)).Exists);
    }

    [Fact]
    public async Task The_manager_is_a_service()
    {
        var manager = fixture.Silo.Services.GetRequiredService<IReplicationManager>();
        using var backup = new MemoryStream();

        Assert.Equal("default", Assert.Single(manager.GetStatus()).Name);
        Assert.Equal("default", (await manager.BackupAsync("default", backup, cancellationToken: Cancelled)).Group);
        Assert.True(backup.Length > 0);
    }

    [Fact]
    public async Task A_silo_without_a_replica_learns_the_operations_version_and_is_counted()
    {
        await using (var remote = TestSilo.CreateAlone(silo => RemoteRaftReplicationSiloBuilderExtensions.UseRemoteRaftReplication(
            silo, options => (options.Seeds, options.AccessToken) = ([.. fixture.Addresses], Fixture.AccessToken))))
        {
            await remote.StartAsync(Cancelled);
            var group = remote.Services.GetRequiredService<IReplicationGroup>();
            await group.GetState(Draws("remote")).ApplyAsync(new Draw(), Cancelled);

            Assert.Equal(2, group.OperationsVersion);
            Assert.Equal(1, fixture.Measure("access.requests kind=Propose"));
            Assert.Equal(1, fixture.Measure("access.guests"));
        }

        await Wait.UntilAsync("the connection is no longer counted", () => Task.FromResult(fixture.Measure("access.guests") == 0));
    }

    [Fact]
    public async Task Refusals_are_counted_under_their_former_names_and_reasons()
    {
        var peer = fixture.Silo.Replication.PeerId;
        await using var caller = new Libp2pTransport(new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false }));
        await caller.PrepareAsync(peer, fixture.Addresses, Cancelled);

        await AskAsync<AccessResponse>("a wrong token", new AccessRequest());
        await AskAsync<AdminResponse>("a wrong token", new AdminRequest());
        await AskAsync<JoinReply>("a wrong token", new JoinRequest());
        await AskAsync<JoinReply>(Fixture.JoinToken, new JoinRequest());
        var status = await AskAsync<AdminResponse>(Fixture.AdminToken, new AdminRequest { Status = new() });

        string[] counted = ["access.refused reason=WrongToken", "admin.refused",
            "join.refused reason=WrongToken", "join.refused reason=WrongAddress"];
        Assert.All(counted, metric => Assert.Equal(1, fixture.Measure(metric)));
        Assert.Equal(0, fixture.Measure("access.guests"));
        Assert.Equal(2, Assert.Single(status.Status.Groups).OperationsVersion);

        async Task<TResponse> AskAsync<TResponse>(string token, Google.Protobuf.IMessage request)
            where TResponse : class, IRpcResponse<TResponse>, new()
        {
            await using var exchange = await caller.OpenAsync<TResponse>(peer, Cancelled);
            return await exchange.AskAsync(token,
                new Hello { Version = Hello.CurrentVersion, Cluster = "test", Group = "default" }, request, Cancelled);
        }
    }

    private static StateReference<Drawn> Draws(string key) => new(GrainId.Create("lottery", key), "draws");

    /// <summary>The silo, and the values of its metrics.</summary>
    public sealed class Fixture : IAsyncLifetime
    {
        internal const string AccessToken = "the token of the clients";
        internal const string AdminToken = "the token of the operators";
        internal const string JoinToken = "the token of the new silos";

        private readonly TestFolder _folder = new();
        private readonly MeterListener _listener = new();
        private readonly ConcurrentDictionary<string, long> _values = new();

        internal TestSilo Silo { get; private set; } = null!;

        internal IReadOnlyList<string> Addresses => Silo.Replication.GetAddresses(Silo.Replication.PeerId);

        /// <inheritdoc/>
        public async ValueTask InitializeAsync()
        {
            // Silos of other tests have meters with the same name. Only the instruments of this start are measured.
            var isOurs = new AsyncLocal<bool>();
            _listener.InstrumentPublished = (instrument, listener) =>
            {
                if (isOurs.Value && instrument.Meter.Name == "Orleans.Replication")
                    listener.EnableMeasurementEvents(instrument);
            };
            _listener.SetMeasurementEventCallback<int>((instrument, value, _, _) => _values[instrument.Name] = value);
            _listener.SetMeasurementEventCallback<long>((instrument, value, tags, _) =>
                _values.AddOrUpdate(tags is [var tag] ? $"{instrument.Name} {tag.Key}={tag.Value}" : instrument.Name,
                    value, (_, sum) => sum + value));
            _listener.Start();
            isOurs.Value = true;
            Silo = await TestSilo.StartOneAsync(_folder.Sub("silo"), options =>
                (options.OperationsVersion, options.AccessToken, options.AdminToken, options.JoinToken) = (2, AccessToken, AdminToken, JoinToken));
        }

        /// <inheritdoc/>
        public async ValueTask DisposeAsync()
        {
            _listener.Dispose();
            await Silo.DisposeAsync();
            _folder.Dispose();
        }

        internal long Measure(string metric)
        {
            _listener.RecordObservableInstruments();
            return _values[$"orleans.replication.{metric}"];
        }
    }
}

/// <summary>The seeds that the operations received.</summary>
[GenerateSerializer, Alias("Tests.Drawn"), LargeState(sinceVersion: 1)]
public sealed class Drawn
{
    [Id(0)]
    public List<ulong> Seeds { get; } = [];
}

/// <summary>Stores its seed, and returns the operations version.</summary>
[GenerateSerializer, Alias("Tests.Draw"), SinceVersion(2)]
public sealed record Draw : IReplicatedOperation<Drawn, int>
{
    /// <inheritdoc/>
    public OperationResult<Drawn, int> Apply(Drawn state, in OperationContext context)
    {
        state.Seeds.Add(context.Seed);
        return (state, context.Version);
    }
}

/// <summary>The same, from a version that the silo does not have.</summary>
[GenerateSerializer, Alias("Tests.LaterDraw"), SinceVersion(3)]
public sealed record LaterDraw : IReplicatedOperation<Drawn, int>
{
    /// <inheritdoc/>
    public OperationResult<Drawn, int> Apply(Drawn state, in OperationContext context) => new Draw().Apply(state, context);
}
