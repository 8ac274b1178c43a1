<?xml version="1.0" encoding="utf-8"?>
<Suppressions>
  <!--
    Only the leader runs an operation, so it need not be deterministic. Programs cannot reference this class: only the
    compiler loads the assembly. The ids of its rules may stay in NoWarn, #pragma and .editorconfig.
  -->
  <Suppression><DiagnosticId>CP0001</DiagnosticId><Target>T:Orleans.Replication.Analyzers.DeterminismAnalyzer</Target></Suppression>

  <!--
    The releases contradict each other: the items are StateUpdate<T> in 43a1c2b, and AgreedState<T> in 1f0164e. Methods
    cannot differ in their return type alone. AgreedState<T> has the members of StateUpdate<T>, and converts to it.
  -->
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Replication.Raft.StateConsensus`1.Subscribe(System.Nullable{System.Int64},System.Threading.CancellationToken)</Target></Suppression>

  <!--
    These methods exist with the same parameters, but without 'this'. 1f0164e has the same extension methods in
    RaftReplicationExtensions, and two of them would make every call ambiguous. Extension calls, static calls and
    compiled assemblies all work.
  -->
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftClusteringClientBuilderExtensions.UseRaftClustering(Orleans.Hosting.IClientBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftGatewayListOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftClusteringClientBuilderExtensions.UseRaftClustering(Orleans.Hosting.IClientBuilder,System.Action{Orleans.Configuration.RaftGatewayListOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftClusteringClientBuilderExtensions.UseRaftClustering(Orleans.Hosting.IClientBuilder,System.String[])</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftClusteringSiloBuilderExtensions.UseRaftClustering(Orleans.Hosting.ISiloBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftClusteringOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftClusteringSiloBuilderExtensions.UseRaftClustering(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftClusteringOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainDirectorySiloBuilderExtensions.AddRaftGrainDirectory(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftGrainDirectoryOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainDirectorySiloBuilderExtensions.AddRaftGrainDirectory(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Orleans.Configuration.RaftGrainDirectoryOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainDirectorySiloBuilderExtensions.UseRaftGrainDirectoryAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftGrainDirectoryOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainDirectorySiloBuilderExtensions.UseRaftGrainDirectoryAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftGrainDirectoryOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainStorageSiloBuilderExtensions.AddRaftGrainStorage(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftGrainStorageOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainStorageSiloBuilderExtensions.AddRaftGrainStorage(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Orleans.Configuration.RaftGrainStorageOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainStorageSiloBuilderExtensions.AddRaftGrainStorageAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftGrainStorageOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftGrainStorageSiloBuilderExtensions.AddRaftGrainStorageAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftGrainStorageOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftLogConsistencySiloBuilderExtensions.AddRaftLogConsistencyProvider(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftLogConsistencyOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftLogConsistencySiloBuilderExtensions.AddRaftLogConsistencyProvider(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Orleans.Configuration.RaftLogConsistencyOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftLogConsistencySiloBuilderExtensions.AddRaftLogConsistencyProviderAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftLogConsistencyOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftLogConsistencySiloBuilderExtensions.AddRaftLogConsistencyProviderAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftLogConsistencyOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftReminderSiloBuilderExtensions.UseRaftReminderService(Orleans.Hosting.ISiloBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftReminderOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftReminderSiloBuilderExtensions.UseRaftReminderService(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftReminderOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftReplicationClientBuilderExtensions.AddRaftReplication(Orleans.Hosting.IClientBuilder,System.Action{Orleans.Configuration.RaftAccessOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftReplicationHealthChecksBuilderExtensions.AddRaftReplicationHealthChecks(Microsoft.Extensions.DependencyInjection.IHealthChecksBuilder,Microsoft.Extensions.Diagnostics.HealthChecks.HealthStatus)</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftReplicationSiloBuilderExtensions.AddRaftReplication(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftReplicationOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftStreamsClientBuilderExtensions.AddRaftStreams(Orleans.Hosting.IClientBuilder,System.String,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftStreamOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftStreamsSiloBuilderExtensions.AddRaftStreams(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftStreamOptions}},System.Action{Orleans.Hosting.ISiloPersistentStreamConfigurator})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftTransactionalStateSiloBuilderExtensions.AddRaftTransactionalStateStorage(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftTransactionalStateOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftTransactionalStateSiloBuilderExtensions.AddRaftTransactionalStateStorage(Orleans.Hosting.ISiloBuilder,System.String,System.Action{Orleans.Configuration.RaftTransactionalStateOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftTransactionalStateSiloBuilderExtensions.AddRaftTransactionalStateStorageAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Microsoft.Extensions.Options.OptionsBuilder{Orleans.Configuration.RaftTransactionalStateOptions}})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RaftTransactionalStateSiloBuilderExtensions.AddRaftTransactionalStateStorageAsDefault(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftTransactionalStateOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.RemoteRaftReplicationSiloBuilderExtensions.UseRemoteRaftReplication(Orleans.Hosting.ISiloBuilder,System.Action{Orleans.Configuration.RaftAccessOptions})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.ReplicatedTableServiceCollectionExtensions.AddReplicatedTable(Microsoft.Extensions.DependencyInjection.IServiceCollection,System.String,System.Func{System.IServiceProvider,System.String,Orleans.Replication.Raft.IReplicatedTable})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.ReplicatedTableServiceCollectionExtensions.AddReplicatedTable``1(Microsoft.Extensions.DependencyInjection.IServiceCollection,System.String)</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.StateStreamExtensions.GetStream``1(Orleans.Streams.IStreamProvider,Orleans.Replication.StateReference{``0})</Target></Suppression>
  <Suppression><DiagnosticId>CP0002</DiagnosticId><Target>M:Orleans.Hosting.StateStreamExtensions.GetStreamId``1(Orleans.Replication.StateReference{``0})</Target></Suppression>
</Suppressions>
