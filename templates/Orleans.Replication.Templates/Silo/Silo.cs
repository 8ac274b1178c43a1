public static class Silo
{
    // The providers of the silo. Program.cs and the tests use this method. appsettings.json has the other options.
    public static void Configure(ISiloBuilder silo) => silo
        // StrictGrains refuses common ways in which grain code loses a write.
        .AddRaftReplication(options => options.StrictGrains = true)
        .UseRaftClustering()
        // At most one activation of each ordinary grain. Stop all silos before you add or remove this line.
        .UseRaftGrainDirectoryAsDefault()
        // IPersistentState<T>, stored as JSON.
        .AddRaftGrainStorageAsDefault()
        .UseRaftReminderService();
}
