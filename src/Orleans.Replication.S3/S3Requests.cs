using System.Net;
using Amazon.Runtime;
using Orleans.Replication.Cluster.Backups.Schedule;

namespace Orleans.Replication.S3;

/// <inheritdoc/>
internal sealed class S3Requests(TimeSpan timeout, TimeProvider time) : StoreRequests(timeout, time)
{
    protected override bool? JudgeAnswer(Exception error) => error switch
    {
        // The completion of an upload reports these with the status 200.
        AmazonServiceException { ErrorCode: "InternalError" or "SlowDown" or "ServiceUnavailable" or "RequestTimeout" } => true,
        AmazonServiceException { StatusCode: >= HttpStatusCode.BadRequest and var status } => MayPass(status),
        _ => null,
    };
}
