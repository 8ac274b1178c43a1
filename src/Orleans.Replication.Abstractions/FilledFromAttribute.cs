namespace Orleans.Replication;

/// <summary>
/// Marks a stored member that takes over from another one, such as <c>ExactPrice</c> from <c>Price</c>. A build that lacks the
/// marked member drops it when it saves the state. Otherwise that build would keep it, and the kept value would hide what it
/// has written to the other member. Remove the attribute together with the other member.
/// </summary>
/// <remarks>The other builds learn of it from the state contracts. So it only works in a state that has a contract.</remarks>
/// <param name="member">The member from which the value comes. Use <c>nameof</c>, so that the compiler notices its removal.</param>
[AttributeUsage(AttributeTargets.Property | AttributeTargets.Field, Inherited = false)]
public sealed class FilledFromAttribute(string member) : Attribute
{
    /// <summary>The member from which the value comes.</summary>
    public string Member { get; } = member;
}
