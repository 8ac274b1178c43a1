#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6 && !FORMAT_7
using System.Text.RegularExpressions;
using Orleans.Replication.Testing;

namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Lamps"/> describes.</summary>
internal static class LampsWriter
{
    public static async Task WriteAsync(string root, int[] ports)
    {
        var data = Path.Combine(root, Lamps.DataFolder);
        var file = Path.Combine(root, Lamps.ContractsFile);

        // With this variable, Verify writes no file.
        Environment.SetEnvironmentVariable("CI", null);
        StateContracts.Verify(Lamps.FirstBuild, file);
        await Lamps.RunAsync(data, ports, Lamps.FirstBuild, services => services.Lamp("hall").Install());

        var entry = FindEntry(file);
        var accepted = Lamps.SecondBuild + (silo => silo.AddRaftReplication(options => options.CatalogChanges = [entry]));
        StateContracts.Verify(accepted, file);
        await Lamps.RunAsync(data, ports, accepted, services => services.Lamp("desk").Install());
    }

    /// <summary>Returns the entry of <c>CatalogChanges</c> that accepts the break of the second build.</summary>
    private static string FindEntry(string file)
    {
        try
        {
            StateContracts.Verify(Lamps.SecondBuild, file);
        }
        catch (ReplicationConfigurationException error)
        {
            return Regex.Matches(error.Message, "contract/[^\"]+").Single().Value;
        }

        throw new InvalidOperationException("The second build has no break.");
    }
}
#endif
