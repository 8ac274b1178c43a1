namespace Orleans.Replication.Groups.States;

/// <summary>
/// A silo can lead a group before its start is complete. The gate keeps a build that is about to be refused from running its
/// operations and index selectors on stored states meanwhile (SAFETY 38).
/// </summary>
internal interface IBuildGate
{
    /// <summary>Why this build must not decode states yet; null if it may. Sends no request.</summary>
    string? Refusal { get; }
}
