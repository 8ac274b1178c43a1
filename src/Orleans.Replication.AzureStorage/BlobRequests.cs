using System.Net;
using Azure;
using Orleans.Replication.Cluster.Backups.Schedule;

namespace Orleans.Replication.AzureStorage;

/// <inheritdoc/>
internal sealed class BlobRequests(TimeSpan timeout, TimeProvider time) : StoreRequests(timeout, time)
{
    /// <remarks>The SDK reports a lost connection with the status 0.</remarks>
    protected override bool? JudgeAnswer(Exception error) =>
        error is RequestFailedException { Status: > 0 and var status } ? MayPass((HttpStatusCode)status) : null;
}
