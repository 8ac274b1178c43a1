using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>Keeps a grain from starting empty in one provider while a move brings its data to another one.</summary>
internal interface IOldRowGuard
{
    /// <summary>Call it when a journal or a transactional state is empty. Without a move in, it sends no request.</summary>
    /// <param name="stateName">The name with which Orleans would keep the data in grain storage.</param>
    /// <exception cref="ReplicationConfigurationException">The grain has such data. The message has the remedy.</exception>
    /// <exception cref="ReplicationUnavailableException">That is unknown.</exception>
    Task RequireNoRowAsync(GrainId grain, string stateName);
}
