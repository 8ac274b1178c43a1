using System.CommandLine;
using Orleans.Replication.Benchmarks.Calls;
using Orleans.Replication.Benchmarks.Churn;
using Orleans.Replication.Benchmarks.Dashboard;
using Orleans.Replication.Benchmarks.Data;
using Orleans.Replication.Benchmarks.Day;
using Orleans.Replication.Benchmarks.Frames;
using Orleans.Replication.Benchmarks.Groups;
using Orleans.Replication.Benchmarks.Growth;
using Orleans.Replication.Benchmarks.Hot;
using Orleans.Replication.Benchmarks.Indexes;
using Orleans.Replication.Benchmarks.Jobs;
using Orleans.Replication.Benchmarks.Leases;
using Orleans.Replication.Benchmarks.Partitions;
using Orleans.Replication.Benchmarks.Reads;
using Orleans.Replication.Benchmarks.Recovery;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Benchmarks.States;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Benchmarks.Streams;
using Orleans.Replication.Benchmarks.Transports;
using Orleans.Replication.Benchmarks.Writes;

return await new RootCommand("Measures Orleans.Replication.")
{
    new StorageCommand(),
    new HotCommand(),
    DayCommand.Day(),
    DayCommand.Clustering(),
    new TransportsCommand(),
    new ServeTransportsCommand(),
    new FramesCommand(),
    new StateSizesCommand(),
    new JsonCommand(),
    new ChecksCommand(),
    new ServeSiloCommand(),
    new RecoveryCommand(),
    new RestartCommand(),
    new StartCommand(),
    new ReadsCommand(),
    new CallsCommand(),
    new LeasesCommand(),
    new DirectoryCommand(),
    new StreamsCommand(),
    new DashboardCommand(),
    new WriteCostCommand(),
    new OverloadCommand(),
    new GroupsCommand(),
    new GrowthCommand(),
    new IndexesCommand(),
    new FeedsCommand(),
    new JobsCommand(),
    new ChurnCommand(),
    new DataCommand(),
    new SqlCommand(),
    new PointsCommand(),
    new ServePartitionsCommand(),
}.Parse(args).InvokeAsync();
