using Google.Protobuf;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>
/// The progress of the moves, in the group <c>default</c>: a <see cref="MoveReport"/> for each source group, and one of the
/// coordinator. The phase is in the catalog, which changes less often. Workers report again after a restore.
/// </summary>
internal sealed class MoveTable() : ProviderTable<MoveReport>(TableName)
{
    public const string TableName = "moves";

    /// <summary>Stands for the source group in the key of the coordinator's report.</summary>
    public const string Coordinator = "";

    private bool _isChanged;

    /// <summary>Notified when a change can be read, on the thread that applies entries.</summary>
    public Subscribers Updated { get; } = new();

    public override bool DescribesCluster => true;

    public static MoveTable Of(RaftGroup group) => group.Tables.OfType<MoveTable>().Single();

    /// <summary>
    /// Creates the command that stores a report. It is rejected after one of a later move or epoch. Without an epoch, the
    /// report gets its own version as a new one.
    /// </summary>
    public static Command Report(MoveLayout move, string source, MoveReport report) =>
        new(TableName, KeyOf(move.Name, source), Encode(new(report) { Move = move.Id }));

    /// <summary>Reads a report from the replica of this silo, with its version; null and 0 if the move has none.</summary>
    /// <exception cref="GroupUnavailableException">The replica is out of service.</exception>
    public static (MoveReport? Report, long Version) Find(RaftGroup group, MoveLayout move, string source) =>
        group.GetReader(TableName).TryGet(KeyOf(move.Name, source), out var record) && Read(record) is var report && report.Move == move.Id
            ? (report, record.Version)
            : default;

    /// <summary>Reads the report of each source group.</summary>
    public static List<MoveReport?> FindAll(RaftGroup group, MoveLayout move) =>
        [.. move.Sources.Select(source => Find(group, move, source).Report)];

    public override void Changed(in RecordChange change) => _isChanged = true;

    public override void Applied(long lastCommand)
    {
        if (!_isChanged)
            return;
        _isChanged = false;
        Updated.Notify();
    }

    protected override MoveReport Decode(ref FieldReader payload) => MoveReport.Parser.ParseFrom(payload.Rest().Span);

    protected override bool Validate(in MoveReport command, FieldReader key) => command.Move > 0 && !key.IsEnd;

    protected override CommandOutcome Apply(in MoveReport command, in CommandContext context, IStateTransaction state)
    {
        var report = command.Epoch == 0 ? new(command) { Epoch = context.Index } : command;
        if (state.TryGet(context.Key, out var record) && Read(record) is var last
            && (last.Move, last.Epoch).CompareTo((report.Move, report.Epoch)) > 0)
            return CommandOutcome.Rejected();
        state.Put(context.Key, Encode(report).AsSpan());
        return CommandOutcome.Ok();
    }

    /// <remarks>A move can be the way out of a full disk.</remarks>
    protected override bool RunsOnFullDisk(in MoveReport command) => true;

    private static byte[] KeyOf(string name, string source) => FieldWriter.Key().Text(name).Text(source).ToKey();

    private static MoveReport Read(in StateRecord record) => MoveReport.Parser.ParseFrom(FieldReader.Record(record.Value).Rest().Span);

    private static byte[] Encode(MoveReport report) => FieldWriter.Record().Rest(report.ToByteArray()).ToArray();
}
