using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// The grain directories of a group: an entry for each grain, and a list of the grains on each silo. With this list, the entries of a dead silo are found without a search. A registration, with its
/// condition, is one command. So when two silos activate a grain at the same time, both receive the same address.
/// </summary>
internal sealed class DirectoryStateTable()
    : ProviderTable<DirectoryCommand>(TableName), IRemoteTable, IPipelinedTable, ISpaceUser
{
    /// <summary>The table's name.</summary>
    public const string TableName = "grain-directory";

    /// <summary>The most entries that one step of a cleanup removes.</summary>
    public const int StepEntries = 256;

    private const byte EntryKind = 1;
    private const byte OnSiloKind = 2;

    /// <summary>The content of the records in the lists. Only their keys matter.</summary>
    private static readonly byte[] OnSiloRecord = [FieldWriter.Format];

    /// <inheritdoc/>
    /// <remarks>The table contains activations on the silos of one cluster.</remarks>
    public override bool DescribesCluster => true;

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (_, _) => new DirectoryStateTable());

    /// <summary>The prefix of all keys of a directory.</summary>
    public static byte[] Directory(string name) => FieldWriter.Key().Text(name).ToKey();

    /// <summary>The key of a grain's entry.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Entry(string name, GrainId grain) => FieldWriter.Key().Text(name).Byte(EntryKind).Grain(grain).ToKey();

    /// <summary>The prefix of the keys that list the grains on a silo. The rest of each key has the same fields as <see cref="Entry"/>.</summary>
    /// <param name="directory">The prefix of all keys of the directory.</param>
    /// <param name="silo">The silo.</param>
    public static byte[] OnSilo(ReadOnlySpan<byte> directory, SiloAddress silo) => FieldWriter.Key().Rest(directory).Byte(OnSiloKind).Silo(silo).ToArray();

    /// <summary>The key of a grain's entry, from the rest of its key after <see cref="OnSilo"/>.</summary>
    public static byte[] ListedEntry(ReadOnlySpan<byte> directory, ReadOnlySpan<byte> grain) =>
        FieldWriter.Key().Rest(directory).Byte(EntryKind).Rest(grain).ToArray();

    /// <inheritdoc/>
    public override void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
    {
        var reader = FieldReader.Record(payload);
        var command = Decode(ref reader);
        if (command is DirectoryCommand.UnregisterMany many)
        {
            foreach (var removal in many.Entries)
                needed.Add(ListedEntry(key, removal.Grain.Span));
        }

        if (command is DirectoryCommand.Register register)
            needed.Add(OnSiloKey(key, register.Entry.Silo));
        if (needed.TryGet(key, out var current))
            needed.Add(OnSiloKey(key, DirectoryEntry.Decode(current.Value).Silo));
    }

    public SpaceUse UseOf(in Command command)
    {
        var reader = FieldReader.Record(command.Payload);
        return Decode(ref reader) is DirectoryCommand.Register ? SpaceUse.Adds : SpaceUse.Small;
    }

    /// <inheritdoc/>
    protected override DirectoryCommand Decode(ref FieldReader payload) => DirectoryCommand.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in DirectoryCommand command, FieldReader key)
    {
        key.Skip();
        if (command is DirectoryCommand.UnregisterMany or DirectoryCommand.UnregisterStep)
            return key.IsEnd;
        if (key.Byte() != EntryKind)
            return false;
        key.SkipGrain();
        return key.IsEnd && command is not DirectoryCommand.Register { Entry.Activation.IsDefault: true };
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in DirectoryCommand command, in CommandContext context, IStateTransaction state)
    {
        DirectoryEntry? current = state.TryGet(context.Key, out var record) ? DirectoryEntry.Decode(record.Value) : null;
        switch (command)
        {
            case DirectoryCommand.Register register when current is null || Matches(current, register.Previous):
                if (current is not null)
                    state.Delete(OnSiloKey(context.Key, current.Silo));
                var entry = register.Entry.Encode();
                state.Put(context.Key, entry);
                state.Put(OnSiloKey(context.Key, register.Entry.Silo), OnSiloRecord);
                return CommandOutcome.Ok(entry);
            case DirectoryCommand.Register:
                return CommandOutcome.Ok(record.Value);
            case DirectoryCommand.Unregister unregister when unregister.Activation == current?.Activation:
                state.Delete(context.Key);
                state.Delete(OnSiloKey(context.Key, current.Silo));
                return CommandOutcome.Ok();
            case DirectoryCommand.UnregisterMany many:
                RemoveMany(context.Key, many, state);
                return CommandOutcome.Ok();
            case DirectoryCommand.UnregisterStep step:
                var next = RemoveStep(context, step, state);
                return CommandOutcome.Ok(FieldWriter.Record().Rest(next.Span).ToArray());
            default:
                return CommandOutcome.Ok();
        }
    }

    /// <inheritdoc/>
    /// <remarks>Without registrations, no grain can be activated, not even to be read.</remarks>
    protected override bool RunsOnFullDisk(in DirectoryCommand command) => true;

    private static bool Matches(DirectoryEntry current, DirectoryEntry? previous) =>
        previous is not null && current.Silo.Equals(previous.Silo) && (previous.Activation.IsDefault || previous.Activation == current.Activation);

    private static void RemoveMany(ReadOnlySpan<byte> directory, DirectoryCommand.UnregisterMany many, IStateTransaction state)
    {
        foreach (var removal in many.Entries)
        {
            var key = ListedEntry(directory, removal.Grain.Span);
            var current = state.TryGet(key, out var record) ? DirectoryEntry.Decode(record.Value) : null;
            if (current?.Activation != removal.Activation)
                continue;
            DeleteUnread(key, state);
            DeleteUnread(OnSiloKey(key, current.Silo), state);
        }
    }

    /// <returns>The first grain that is left; empty if there is none.</returns>
    private static ReadOnlyMemory<byte> RemoveStep(
        in CommandContext context, DirectoryCommand.UnregisterStep step, IStateTransaction state)
    {
        var list = RecordRange.Prefix(OnSilo(context.Key, step.Silo));
        byte[] first = [.. list.First.Span, .. step.FirstGrain.Span];
        var keys = state.ScanRange(first, list.End).Take(StepEntries + 1).Select(record => record.Key).ToList();

        // Each grain has two keys, and the log adds a few bytes to each.
        var spareBytes = (context.MaxCommandBytes ?? int.MaxValue) / 4;
        foreach (var (position, key) in keys.Index())
        {
            var grain = key[list.First.Length..];
            spareBytes -= key.Length;
            if (position == StepEntries || (position > 0 && spareBytes < 0))
                return grain;
            DeleteUnread(key.Span, state);
            DeleteUnread(ListedEntry(context.Key, grain.Span), state);
        }

        return default;
    }

    /// <summary>
    /// An entry and its record in a list exist only together. Reading both would take most of the time of a cleanup.
    /// </summary>
    private static void DeleteUnread(ReadOnlySpan<byte> key, IStateTransaction state)
    {
        if (state is TableTransaction stored)
            stored.DeleteUnread(key);
        else
            state.Delete(key);
    }

    /// <summary>Returns the key that lists a grain under a silo.</summary>
    private static byte[] OnSiloKey(ReadOnlySpan<byte> entry, SiloAddress silo)
    {
        var reader = FieldReader.Key(entry);
        reader.Skip();
        return FieldWriter.Key().Rest(entry[..^reader.Left]).Byte(OnSiloKind).Silo(silo).Rest(entry[^(reader.Left - 1)..]).ToArray();
    }
}

/// <summary>The record of a grain's entry: the location of its activation.</summary>
internal sealed record DirectoryEntry(SiloAddress Silo, ActivationId Activation, long MembershipVersion)
{
    /// <summary>
    /// The number of the silo's lease that covers the activation. It is not stored if it is 0, as it always is before cluster
    /// version 3.
    /// </summary>
    public long Lease { get; init; }

    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => WriteLease(Write(FieldWriter.Record())).ToArray();

    /// <summary>Writes the number of the lease, as the last field of a record or a command.</summary>
    public FieldWriter WriteLease(FieldWriter writer) => Lease == 0 ? writer : writer.Int64(Lease);

    /// <summary>Reads what <see cref="WriteLease"/> has written.</summary>
    public DirectoryEntry ReadLease(ref FieldReader reader) => reader.IsEnd ? this : this with { Lease = reader.Int64() };

    /// <summary>Writes the other fields of the entry.</summary>
    public FieldWriter Write(FieldWriter writer) => writer.Silo(Silo).Text(Activation.ToParsableString()).Int64(MembershipVersion);

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static DirectoryEntry Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Read(ref reader).ReadLease(ref reader);
    }

    /// <summary>Reads the fields of an entry.</summary>
    public static DirectoryEntry Read(ref FieldReader reader) => new(reader.Silo(), reader.Activation(), reader.Int64());
}
