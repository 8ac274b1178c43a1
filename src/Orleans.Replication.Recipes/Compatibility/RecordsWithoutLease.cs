using System.ComponentModel;

namespace Orleans.Replication.Recipes;

// In the first release, these records had no Lease. With a second constructor, JSON serializers cannot choose one, so
// the primary constructors have the attribute JsonConstructor.

public sealed partial record LockGrant
{
    /// <summary>Creates a grant whose <see cref="Lease"/> is zero: unknown.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public LockGrant(string Owner, long Token, DateTimeOffset ExpiresAt)
        : this(Owner, Token, ExpiresAt, TimeSpan.Zero)
    {
    }

    /// <summary>Returns all members but <see cref="Lease"/>.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public void Deconstruct(out string Owner, out long Token, out DateTimeOffset ExpiresAt) => (Owner, Token, ExpiresAt, _) = this;
}

public sealed partial record WorkItem
{
    /// <summary>Creates an item whose <see cref="Lease"/> is zero: unknown.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public WorkItem(
        string Id, string Payload, WorkStatus Status, DateTimeOffset DueAt, int MaxAttempts, int Attempts,
        string? Worker, long Token, DateTimeOffset LeaseUntil, string? Outcome)
        : this(Id, Payload, Status, DueAt, MaxAttempts, Attempts, Worker, Token, LeaseUntil, Outcome, TimeSpan.Zero)
    {
    }

    /// <summary>Returns all members but <see cref="Lease"/>.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public void Deconstruct(
        out string Id, out string Payload, out WorkStatus Status, out DateTimeOffset DueAt, out int MaxAttempts, out int Attempts,
        out string? Worker, out long Token, out DateTimeOffset LeaseUntil, out string? Outcome) =>
        (Id, Payload, Status, DueAt, MaxAttempts, Attempts, Worker, Token, LeaseUntil, Outcome, _) = this;
}
