using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Raft.Runtime;

/// <summary>
/// Asserts what the code relies on, in every build. Assert only state that the caller owns, never the input of a peer or a user.
/// </summary>
internal static partial class Invariant
{
    /// <param name="isTrue">The condition.</param>
    /// <param name="rule">The rule in words.</param>
    /// <param name="code">The source of the condition.</param>
    /// <exception cref="InvariantException">The condition is false.</exception>
    public static void Holds(
        [DoesNotReturnIf(false)] bool isTrue, string rule, [CallerArgumentExpression(nameof(isTrue))] string code = "")
    {
        if (!isTrue)
            Throw(rule, code);
    }

    [DoesNotReturn]
    private static void Throw(string rule, string code) =>
        throw new InvariantException($"This is a bug in Orleans.Replication. A rule is violated: {rule} ({code})");
}

/// <summary>A bug was found by <see cref="Invariant"/>.</summary>
internal sealed partial class InvariantException(string message) : InvalidOperationException(message);
