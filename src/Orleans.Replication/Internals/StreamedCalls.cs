using Orleans.Runtime;

namespace Orleans.Replication.Internals;

/// <summary>Orleans runs a method that returns an <see cref="IAsyncEnumerable{T}"/> in several calls of a grain extension.</summary>
internal static class StreamedCalls
{
    /// <summary>Returns the id that all those calls share; null for any other call.</summary>
    public static Guid? FindEnumeration(IGrainCallContext call) =>
        call.Request.GetInterfaceType() == typeof(IAsyncEnumerableGrainExtension) && call.Request.GetArgumentCount() > 0
            ? call.Request.GetArgument(0) as Guid?
            : null;
}
