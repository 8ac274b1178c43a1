using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>An entry that <see cref="DirectoryCommand.UnregisterMany"/> removes.</summary>
/// <param name="Grain">The grain, as the end of its keys.</param>
/// <param name="Activation">The activation that the entry must have.</param>
internal readonly record struct EntryRemoval(ReadOnlyMemory<byte> Grain, ActivationId Activation)
{
    public static EntryRemoval Of(GrainId grain, ActivationId activation) =>
        new(FieldWriter.Key().Grain(grain).ToArray(), activation);
}

/// <summary>A change of a directory: <c>format | kind | fields</c>.</summary>
internal abstract record DirectoryCommand
{
    private const byte RegisterKind = 1;
    private const byte UnregisterKind = 2;

    // The number 3 is reserved.
    private const byte UnregisterManyKind = 4;
    private const byte UnregisterStepKind = 5;

    /// <summary>
    /// Registers an entry if the grain has no entry, or has the previous one. The answer is the entry that is registered
    /// after the command.
    /// </summary>
    /// <param name="Entry">The entry.</param>
    /// <param name="Previous">
    /// The entry that may be replaced; null to replace none. With the default activation id, any activation on the silo matches.
    /// </param>
    public sealed record Register(DirectoryEntry Entry, DirectoryEntry? Previous) : DirectoryCommand;

    /// <summary>Removes the entry of a grain if the entry has this activation.</summary>
    public sealed record Unregister(ActivationId Activation) : DirectoryCommand;

    /// <summary>Like <see cref="Unregister"/>, for several grains.</summary>
    public sealed record UnregisterMany(IReadOnlyList<EntryRemoval> Entries) : DirectoryCommand;

    /// <summary>
    /// Removes the next entries in the list of a silo. The answer is the first grain of the next step, or empty at the end.
    /// </summary>
    public sealed record UnregisterStep(SiloAddress Silo, ReadOnlyMemory<byte> FirstGrain) : DirectoryCommand;

    /// <summary>Encodes the command.</summary>
    public byte[] Encode()
    {
        var writer = FieldWriter.Record();
        switch (this)
        {
            case Register register:
                register.Entry.Write(writer.Byte(RegisterKind)).Byte(register.Previous is null ? (byte)0 : (byte)1);
                register.Previous?.Write(writer);
                register.Entry.WriteLease(writer);
                break;
            case Unregister unregister:
                writer.Byte(UnregisterKind).Text(unregister.Activation.ToParsableString());
                break;
            case UnregisterStep step:
                writer.Byte(UnregisterStepKind).Silo(step.Silo).Bytes(step.FirstGrain.Span);
                break;
            case UnregisterMany many:
                writer.Byte(UnregisterManyKind).Count(many.Entries.Count);
                foreach (var removal in many.Entries)
                    writer.Bytes(removal.Grain.Span).Text(removal.Activation.ToParsableString());
                break;
        }

        return writer.ToArray();
    }

    /// <summary>Decodes a command.</summary>
    public static DirectoryCommand Decode(ref FieldReader reader)
    {
        switch (reader.Byte())
        {
            case RegisterKind:
                var (entry, previous) = (DirectoryEntry.Read(ref reader), reader.Byte() == 0 ? null : DirectoryEntry.Read(ref reader));
                return new Register(entry.ReadLease(ref reader), previous);
            case UnregisterKind:
                return new Unregister(reader.Activation());
            case UnregisterManyKind:
                var removals = new EntryRemoval[reader.Count()];
                for (var i = 0; i < removals.Length; i++)
                    removals[i] = new(reader.Bytes(), reader.Activation());
                return new UnregisterMany(removals);
            case UnregisterStepKind:
                return new UnregisterStep(reader.Silo(), reader.Bytes());
            case var kind:
                throw new UnreadableStateException($"A directory command has the unknown kind {kind}.");
        }
    }
}
