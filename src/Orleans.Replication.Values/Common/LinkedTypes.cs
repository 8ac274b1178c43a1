using Microsoft.CodeAnalysis;

// The project compiles these types from the sources of the two lower packages, which it must not reference. The attribute hides
// a type from the compiler of every other assembly. Otherwise an assembly that sees both copies could use neither.
namespace Orleans.Replication.Libp2p.Multiformats
{
    [Embedded]
    internal static partial class Varint;
}

namespace Orleans.Replication.Raft.Runtime
{
    [Embedded]
    internal static partial class Invariant;

    [Embedded]
    internal sealed partial class InvariantException;
}

namespace Orleans.Replication.Raft.StateMachine
{
    [Embedded]
    internal sealed partial class ByteKeyComparer;

    [Embedded]
    internal sealed partial class HeapBudget;
}

namespace Microsoft.CodeAnalysis
{
    [AttributeUsage(AttributeTargets.All)]
    internal sealed class EmbeddedAttribute : Attribute;
}
