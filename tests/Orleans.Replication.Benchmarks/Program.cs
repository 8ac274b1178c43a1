using System.CommandLine;
using Orleans.Replication.Benchmarks.Data;
using Orleans.Replication.Benchmarks.Day;
using Orleans.Replication.Benchmarks.Groups;
using Orleans.Replication.Benchmarks.Growth;
using Orleans.Replication.Benchmarks.Hot;
using Orleans.Replication.Benchmarks.Indexes;
using Orleans.Replication.Benchmarks.Jobs;
using Orleans.Replication.Benchmarks.Leases;
using Orleans.Replication.Benchmarks.Recovery;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Benchmarks.States;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Benchmarks.Streams;
using Orleans.Replication.Benchmarks.Writes;

return await new RootCommand("Measures Orleans.Replication.")
{
    new StorageCommand(),
    new HotCommand(),
    new DayCommand(),
    new JsonCommand(),
    new ChecksCommand(),
    new ServeSiloCommand(),
    new RecoveryCommand(),
    new DirectoryCommand(),
    new StreamsCommand(),
    new OverloadCommand(),
    new GroupsCommand(),
    new GrowthCommand(),
    new IndexesCommand(),
    new FeedsCommand(),
    new JobsCommand(),
    new DataCommand(),
    new SqlCommand(),
    new PointsCommand(),
}.Parse(args).InvokeAsync();
