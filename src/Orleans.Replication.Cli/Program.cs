using Orleans.Replication.Cli;
using Orleans.Replication.Raft.Storage;

// A killed command may have left copies of stored data.
ScratchSpace.DeleteLeftovers(parent: null);
return await StandardOutput.CreateTool().RunAsync(args);
