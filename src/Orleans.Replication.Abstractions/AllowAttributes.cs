namespace Orleans.Replication;

/// <summary>
/// Declares that the grains of a class also have replicated states or collections that its constructor does not declare, such as
/// those with names that are made at run time. Without it, a write through a reference with another name or type is refused,
/// because the grain would not see that write.
/// </summary>
[AttributeUsage(AttributeTargets.Class)]
public sealed class AllowUndeclaredStatesAttribute : Attribute;

/// <summary>
/// Declares that an operation class may run on a leader whose build lacks a member of the operation, of its result or of the state.
/// The value of that member is then lost, and the caller logs one warning. Without it, such a call throws an
/// <see cref="OperationNotYetAvailableException"/>, and nothing is written.
/// </summary>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Struct)]
public sealed class AllowLostMembersAttribute : Attribute;
