using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Testing.Contracts;

namespace Orleans.Replication.Testing;

/// <summary>Checks in a test that this build reads the states that earlier builds have stored.</summary>
public static class StateContracts
{
    /// <summary>
    /// Compares what this build stores with a file that is checked in. After a safe edit, or without the file, it writes the
    /// file. No silo starts, and no stored class is created.
    /// </summary>
    /// <remarks>
    /// It covers each state that a grain class declares in a Raft provider. An entry of
    /// <see cref="RaftReplicationOptions.CatalogChanges"/> accepts a deliberate break, here as on a silo. The configuration comes
    /// from the <c>appsettings.json</c> beside the test, and from the environment.
    /// </remarks>
    /// <param name="configure">Adds the providers of the silo. They decide which serializer each state has.</param>
    /// <param name="path">The file. A relative path starts in the folder of the test's project.</param>
    /// <param name="callerFile">Leave it out. The compiler passes the test's source file, which shows that folder.</param>
    /// <returns>Notes on edits that are safe, but may surprise. They are also written to the console.</returns>
    /// <exception cref="ReplicationConfigurationException">
    /// A stored record would be unreadable or read with another value; or the file is malformed; or no state was found; or
    /// the environment variable <c>CI</c> is set, and the file is missing or outdated. The file is not changed.
    /// </exception>
    public static IReadOnlyList<string> Verify(Action<ISiloBuilder> configure, string path, [CallerFilePath] string callerFile = "")
    {
        ArgumentNullException.ThrowIfNull(configure);
        ArgumentException.ThrowIfNullOrWhiteSpace(path);
        var isCi = Environment.GetEnvironmentVariable("CI")?.Trim().ToUpperInvariant() is not (null or "" or "0" or "FALSE");
        var notes = Verify(configure, new ContractFile(Path.GetFullPath(path, FindProject(callerFile)), mayWrite: !isCi));
        foreach (var note in notes)
            Console.WriteLine(note);
        return notes;
    }

    internal static IReadOnlyList<string> Verify(Action<ISiloBuilder> configure, ContractFile file)
    {
        // A watcher of the settings would outlive the test.
        var builder = Host.CreateApplicationBuilder(new HostApplicationBuilderSettings
        {
            ContentRootPath = AppContext.BaseDirectory,
            Args = ["--hostBuilder:reloadConfigOnChange=false"],
        });
        builder.Logging.ClearProviders();
        builder.UseOrleans(silo =>
        {
            // A test cluster adds the clustering and the replicas itself, so the shared method may have only the providers.
            configure(silo.UseLocalhostClustering());
            if (!silo.Services.Any(service => service.ServiceType == typeof(IDeclaredContracts)))
                silo.AddRaftReplication();
        });
        using var host = builder.Build();
        var permits = host.Services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.CatalogChanges;
        var declared = host.Services.GetRequiredService<IDeclaredContracts>();
        return file.Verify(declared.Describe(DescribedStates.All, CancellationToken.None), permits);
    }

    /// <summary>A build server may hide the paths of source files. The test's binaries are then searched from.</summary>
    private static string FindProject(string callerFile)
    {
        var source = Path.IsPathFullyQualified(callerFile) && File.Exists(callerFile) ? Path.GetDirectoryName(callerFile) : null;
        for (var folder = new DirectoryInfo(source ?? AppContext.BaseDirectory); folder is not null; folder = folder.Parent)
        {
            if (folder.EnumerateFiles("*.??proj", new EnumerationOptions()).Any())
                return folder.FullName;
        }

        return source ?? AppContext.BaseDirectory;
    }
}
