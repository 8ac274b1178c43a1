return await Orleans.Replication.Cli.StandardOutput.CreateTool().RunAsync(args);
