using Google.Protobuf;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Kind = Orleans.Replication.Cluster.Messages.AdminRequest.KindOneofCase;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>What a request of the tool does, and the role that it needs. It has no stored value and no key of an index.</summary>
internal sealed record AdminAct(OperatorRole Role, string Action, string Object)
{
    /// <summary>A request of a later release may do anything.</summary>
    public static AdminAct Unknown { get; } = Change("run", "an unknown request");

    /// <param name="group">The group in the hello; empty for none.</param>
    public static AdminAct Of(AdminRequest request, string group) => request.KindCase switch
    {
        Kind.Status or Kind.Overview or Kind.LedShards or Kind.Streams or Kind.Folders or Kind.CanStop => Show(request),
        Kind.Move when request.Move.Action == MoveAction.Show => Show(request),

        // These requests also change something if any field is set.
        Kind.Settings or Kind.Catalog or Kind.Shards or Kind.Stores or Kind.Incarnations or Kind.Rules
            when BodyOf(request).CalculateSize() == 0 => Show(request),
        Kind.Data => Of(request.Data),
        Kind.Backup => Read("backup", request.Backup.Whole ? "of the cluster" : $"of group '{group}'"),
        Kind.Rules when request.Rules.Query is { } query => Read("query", $"index '{query.Index}'"),
        Kind.Rules when request.Rules.KindCase == RulesRequest.KindOneofCase.Rebuild =>
            Change("rebuild", $"index '{request.Rules.Rebuild}'"),
        Kind.Rules when request.Rules.Confirm is { } confirm => Change("confirm", $"expiry {confirm}"),
        Kind.SkipEvents => Change(NameOf(request), FieldsOf(request)),

        // Their fields are names and numbers of the cluster.
        Kind.Settings or Kind.Transfer or Kind.Snapshot or Kind.Member or Kind.Time =>
            Change(NameOf(request), $"of group '{group}' {FieldsOf(request)}".TrimEnd()),
        Kind.Catalog or Kind.Shards or Kind.Stores or Kind.Incarnations or Kind.Move or Kind.Compact or Kind.ReleaseClass
            or Kind.RaiseVersion => Change(NameOf(request), FieldsOf(request) is [_, ..] fields ? fields : "of the cluster"),
        _ => Unknown,
    };

    private static AdminAct Of(DataRequest request) => request switch
    {
        { Usage: not null } => new(OperatorRole.Monitor, "show", "usage"),
        { Read: { } read } => Read(
            read.Form switch { DataForm.List => "list", DataForm.Export => "export", DataForm.Count => "count", _ => "read" },
            Entries(
                read.HasName ? read.Name : null, GrainOf(read.ExactGrain, read.Grain), read.GrainType, read.KeyPrefix,
                read.Provider)),
        { Tables: not null } => Read("list", "the tables for sql"),
        { Rows: { } rows } => Read("sql", Entries(rows.StateName, "", rows.GrainType, rows.KeyPrefix, "")),
        { Changes: { } changes } => Read("changes", $"of feed '{changes.Feed}'"),
        { Decode: not null } => Read("decode", "values of a backup"),
        { Import: { } import } => Of(import),
        { ImportUnchanged: { } import } => Of(import),
        { Raise: { } raise } => Change("raise", $"the counters of {raise.Groups}"),
        { Delete: { } one } => Change(
            "delete", Entries(one.HasName ? one.Name : null, GrainOf(one.ExactGrain, one.Grain), "", "", one.Provider)),
        { DeleteAll: { } all } => Change(
            all.Deletes ? "delete-all" : "plan delete-all",
            Entries(all.HasName ? all.Name : null, "", all.GrainType, all.KeyPrefix, all.Provider)),
        { Revert: { } revert } => Change(revert.Deletes ? "revert by deleting" : "plan revert", RangeOf([.. revert.Entries])),
        { RevertMembers: { } members } => Change(
            members.Writes ? "revert members" : "plan revert of members", RangeOf([.. members.Entries.Select(one => one.Entry)])),
        _ => Unknown,
    };

    /// <remarks>The names of the entries are known only after the lines are decoded. The outcome has them.</remarks>
    private static AdminAct Of(ImportRequest import) => Change(
        $"{(import.Writes ? "" : "check ")}{(import.FromBackup ? "revert" : import.HasEtag ? "put" : "import")}",
        $"the lines from {import.FirstLine}");

    private static AdminAct Show(AdminRequest request) =>
        new(OperatorRole.Monitor, "show", request.KindCase == Kind.Rules ? "indexes and expiry" : NameOf(request));

    private static AdminAct Read(string action, string subject) => new(OperatorRole.Reader, action, subject);

    private static AdminAct Change(string action, string subject) => new(OperatorRole.Administrator, action, subject);

    private static string NameOf(AdminRequest request) =>
        AdminRequest.Descriptor.FindFieldByNumber((int)request.KindCase).Name.Replace('_', '-');

    private static IMessage BodyOf(AdminRequest request) =>
        (IMessage)AdminRequest.Descriptor.FindFieldByNumber((int)request.KindCase).Accessor.GetValue(request);

    private static string FieldsOf(AdminRequest request) => BodyOf(request).CalculateSize() == 0 ? "" : $"{BodyOf(request)}";

    private static string GrainOf(ExactGrain? exact, string text) =>
        exact is null ? text : $"{exact.Type.ToStringUtf8()}/{exact.Key.ToStringUtf8()}";

    private static string RangeOf(RevertedEntry?[] entries) => entries.Length == 0
        ? "no entries"
        : $"{entries.Length} entries, from {GrainOf(entries[0]?.Grain, "")} to {GrainOf(entries[^1]?.Grain, "")}";

    private static string Entries(string? name, string grain, string type, string prefix, string provider) =>
        (name is null ? "all entries" : $"'{name}'") + Part(" of ", grain) + Part(" of type ", type)
        + Part(" with the prefix ", prefix) + Part(" in ", provider);

    private static string Part(string words, string text) => text.Length == 0 ? "" : words + text;
}
