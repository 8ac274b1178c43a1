return await new Orleans.Replication.Cli.Tool().RunAsync(args);
