using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Cluster.Messages;

internal sealed partial class AdminResponse : IRpcResponse<AdminResponse>
{
    public static string Service => "admin";
    public static int MaxBytes => 1 << 20;
}
