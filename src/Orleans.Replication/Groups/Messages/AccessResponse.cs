using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Groups.Messages;

internal sealed partial class AccessResponse : IRpcResponse<AccessResponse>
{
    public static string Service => "access";

    /// <summary>Twice the largest command, since operations make states grow.</summary>
    public static int MaxBytes => 64 << 20;
}
