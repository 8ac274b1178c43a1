using Microsoft.CodeAnalysis;

namespace Orleans.Replication.Analyzers;

/// <summary>The rules for operations and states. docs/reference/analyzers.md has a section for each.</summary>
internal static class Rules
{
    public static readonly DiagnosticDescriptor CallInRead = Create(
        "ORLREP002",
        DiagnosticSeverity.Error,
        "An operation is called in a read",
        "Call ApplyAsync instead of ReadAsync, because a read does not store what the operation '{0}' changes");

    public static readonly DiagnosticDescriptor WrongLambda = Create(
        "ORLREP003", DiagnosticSeverity.Error, "The lambda is not one call of an operation", "{0}");

    public static readonly DiagnosticDescriptor WrongMethod = Create(
        "ORLREP004", DiagnosticSeverity.Error, "A method cannot be an operation", "The operation '{0}' {1}");

    public static readonly DiagnosticDescriptor CallOnCopy = Create(
        "ORLREP005",
        DiagnosticSeverity.Warning,
        "An operation is called on a copy of the state",
        "Write ApplyAsync(s => s.{0}(...)), because this call changes only a copy of the state, which is not stored");

    public static readonly DiagnosticDescriptor SideEffect = Create(
        "ORLREP006",
        DiagnosticSeverity.Warning,
        "An operation blocks or has a side effect",
        "An operation must not {0}, because all writes of its group wait for it, and it may run again on another silo");

    public static readonly DiagnosticDescriptor MemberNotStored = Create(
        "ORLREP007",
        DiagnosticSeverity.Warning,
        "An operation changes a member that is not stored",
        "Add [Id] to '{0}', because this change is lost without it");

    // Not a warning: the application may have registered the parameter's type as a service.
    public static readonly DiagnosticDescriptor StateNotDeclared = Create(
        "ORLREP008",
        DiagnosticSeverity.Info,
        "A state of a grain has no attribute",
        "Add [ReplicatedState(\"{0}\")] to the parameter, because Orleans cannot activate the grain without it");

    // The analyzer lowers single findings of the next two rules. A build would not run it at all if both were suggestions.
    public static readonly DiagnosticDescriptor ChangeNotStored = Create(
        "ORLREP009",
        DiagnosticSeverity.Warning,
        "A copy of a state is changed, and never stored",
        "Make this change in an operation or in UpdateAsync, because it changes only a copy of the state, which is not stored");

    public static readonly DiagnosticDescriptor StaleDecision = Create(
        "ORLREP010",
        DiagnosticSeverity.Warning,
        "A change rests on an earlier read",
        "Check and change the state in one operation, because another activation can write between "
        + "the earlier read and this call");

    // The following rules are guesses, so they only suggest. The template raises them to warnings.
    public static readonly DiagnosticDescriptor LostAttemptIsKept = Create(
        "ORLREP012",
        DiagnosticSeverity.Info,
        "An update changes a variable outside its lambda",
        "Return the value with UpdateWithResultAsync, because '{0}' keeps the change of an attempt that was not written");

    public static readonly DiagnosticDescriptor StaleTransaction = Create(
        "ORLREP013",
        DiagnosticSeverity.Info,
        "A transaction rests on an earlier read",
        "Check in the operation and call ApplyOrCancel, or Require the version that was read, because another caller "
        + "can write between the earlier read and this transaction");

    public static readonly DiagnosticDescriptor DefaultIsSkipped = Create(
        "ORLREP014",
        DiagnosticSeverity.Info,
        "A missing state does not get its defaults",
        "Give each parameter of a public constructor of '{0}' a default, because a state that does not exist yet is "
        + "otherwise created without a constructor, and '{1}' is 0, false or null");

    public static readonly DiagnosticDescriptor ParameterNotStored = Create(
        "ORLREP015",
        DiagnosticSeverity.Info,
        "A parameter of a primary constructor is not stored",
        "Copy '{0}' into a member with [Id], and use only that member, because the parameter is not stored");

    // Not a guess: such a step throws at run time.
    public static readonly DiagnosticDescriptor RefusalIsIgnored = Create(
        "ORLREP016",
        DiagnosticSeverity.Warning,
        "A transaction ignores a result that may be a refusal",
        "Return a bool and call ApplyOrCancel, or pass 'out _' if no result is a refusal, because Apply throws for a result "
        + "of this type that nobody takes");

    // A failed condition can mean "already done".
    public static readonly DiagnosticDescriptor ResultIsDropped = Create(
        "ORLREP017",
        DiagnosticSeverity.Info,
        "The result of a transaction that can be cancelled is dropped",
        "Check Committed of the result, because this transaction writes nothing and does not throw when a condition "
        + "fails or a step cancels it");

    // A guess: the member may have been in each stored value from the start.
    public static readonly DiagnosticDescriptor InitializerIsSkipped = Create(
        "ORLREP018",
        DiagnosticSeverity.Info,
        "An added member does not get its initial value",
        "Give '{0}' a public constructor without parameters{1}, because '{2}' is otherwise 0, false or null when a "
        + "stored value lacks it");

    public static readonly DiagnosticDescriptor DefaultErasesState = Create(
        "ORLREP019",
        DiagnosticSeverity.Warning,
        "An operation returns default beside a tuple",
        "Return the state and the result, because this default is a tuple, which replaces the state with 0 or null");

    private static DiagnosticDescriptor Create(string id, DiagnosticSeverity severity, string title, string message) => new(
        id,
        title,
        message,
        "Usage",
        severity,
        isEnabledByDefault: true,
        helpLinkUri: $"https://github.com/OWNER/Orleans.Replication/blob/main/docs/reference/analyzers.md#{id.ToLowerInvariant()}");
}
