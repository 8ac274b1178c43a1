using System.Data.Common;
using Orleans.Runtime;

namespace Orleans.Replication.AdoNet;

/// <summary>Finds the application's database driver by the name that Orleans uses for it.</summary>
internal static class Drivers
{
    private static readonly Dictionary<string, string> Factories = new(StringComparer.Ordinal)
    {
        ["Microsoft.Data.SqlClient"] = "Microsoft.Data.SqlClient.SqlClientFactory, Microsoft.Data.SqlClient",
        ["System.Data.SqlClient"] = "System.Data.SqlClient.SqlClientFactory, System.Data.SqlClient",
        ["MySql.Data.MySqlClient"] = "MySql.Data.MySqlClient.MySqlClientFactory, MySql.Data",
        ["MySql.Data.MySqlConnector"] = "MySqlConnector.MySqlConnectorFactory, MySqlConnector",
        ["Npgsql"] = "Npgsql.NpgsqlFactory, Npgsql",
        ["Oracle.DataAccess.Client"] = "Oracle.ManagedDataAccess.Client.OracleClientFactory, Oracle.ManagedDataAccess",
        ["System.Data.SQLite"] = "Microsoft.Data.Sqlite.SqliteFactory, Microsoft.Data.Sqlite",
    };

    /// <exception cref="OrleansConfigurationException">The application lacks the driver.</exception>
    public static DbProviderFactory Find(string? invariant) =>
        Factories.TryGetValue(invariant ?? "", out var name)
            && Type.GetType(name)?.GetField("Instance")?.GetValue(null) is DbProviderFactory known ? known
        : DbProviderFactories.TryGetFactory(invariant ?? "", out var registered) ? registered
        : throw new OrleansConfigurationException(
            $"The move from the database has no driver for the Invariant '{invariant}'. Reference the driver's package, or set DataSource.");

    /// <summary>The character before the name of a parameter.</summary>
    public static char MarkerOf(string? invariant) => invariant?.StartsWith("Oracle", StringComparison.Ordinal) == true ? ':' : '@';
}
