public static class Silo
{
    // The providers of the silo. Program.cs and the tests use this method. appsettings.json has the other options.
    public static void Configure(ISiloBuilder silo) =>
        // Clustering, the grain directory, grain storage and reminders.
        silo.UseRaft();
}
