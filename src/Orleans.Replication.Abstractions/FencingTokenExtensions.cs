using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>Gives a grain of the Raft grain directory its fencing token.</summary>
public static class FencingTokenExtensions
{
    /// <summary>
    /// Returns the fencing token of this activation. Each later activation of the same grain has a higher one. Send it with
    /// each request to another system, and let that system refuse a token below the highest one that it has seen. The token
    /// is available from <see cref="IGrainBase.OnActivateAsync"/> on, and does not change.
    /// </summary>
    /// <exception cref="InvalidOperationException">The grain does not use a Raft grain directory, or its constructor is still running.</exception>
    public static long GetFencingToken(this IGrainBase grain)
    {
        ArgumentNullException.ThrowIfNull(grain);
        var context = grain.GrainContext;
        return (context.ActivationServices.GetService(typeof(IFencingTokens)) as IFencingTokens)?.TokenOf(context.ActivationId)
            ?? throw new InvalidOperationException(
                $"Grain {context.GrainId} has no fencing token. Put [GrainDirectory] with the name of a directory of AddRaftGrainDirectory() "
                + "on its class, and read the token in OnActivateAsync or later.");
    }
}

/// <summary>The fencing tokens of the activations on a silo.</summary>
internal interface IFencingTokens
{
    /// <summary>Returns null if no Raft grain directory has registered the activation.</summary>
    long? TokenOf(ActivationId activation);
}
