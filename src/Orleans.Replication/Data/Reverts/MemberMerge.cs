using System.Text;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.Data;

/// <summary>
/// Decides for one state which members go back, and creates its new value (SAFETY 43). A member goes back if it differs
/// between the backups, and still has the value of the second one. In any doubt, the whole state is left alone.
/// </summary>
internal sealed class MemberMerge(IReadOnlyList<MemberNames> paths, ValueFormat format)
{
    /// <summary>A larger value is not sent to the tool.</summary>
    private const int MaxShownBytes = 16 << 10;

    private const string NoJson =
        "This silo cannot convert the whole value to JSON. Use a silo that has its class, or correct it through the grain.";

    public RevertedMembers Result { get; } = new();

    /// <param name="present">Null if the state no longer exists.</param>
    /// <returns>The value to store; null if nothing is to be written.</returns>
    public async Task<ReadOnlyMemory<byte>?> RunAsync(
        ReadOnlyMemory<byte> good, ReadOnlyMemory<byte> bad, ReadOnlyMemory<byte>? present, CancellationToken cancellationToken)
    {
        try
        {
            Result.IsGone = present is null;
            if (format.ShowAlike(good, bad, present ?? bad) is not [var before, var damaged, var now])
                return LeaveAlone(NoJson);
            var former = new StoredJson(before);
            var merged = Merge(former, new(damaged), new(now));
            if (merged is null || present is null)
                return null;
            if (!format.KeepsAllOf(present.Value))
                return LeaveAlone("The record has a member that this build lacks, and would drop. Use a build that has it.");
            var stored = format.FromJson(merged.Text);
            await format.CheckAsync(stored, cancellationToken).ConfigureAwait(false);
            return HasFormerValues(stored, good) ? stored : LeaveAlone("The class does not keep the former value. It may compute that member.");
        }
        catch (Exception error) when (error is FormatException or InvalidOperationException)
        {
            return LeaveAlone(error is FormatException ? error.Message : NoJson);
        }
    }

    public ReadOnlyMemory<byte>? LeaveAlone(string reason)
    {
        Result.Problem = reason;
        return null;
    }

    private static bool AreSame(ValueTree one, ValueTree other, MemberNames path) => one.Find(path.Names)?.Hash == other.Find(path.Names)?.Hash;

    private static ByteString Show(StoredJson value, MemberNames path)
    {
        var text = value.TextOf(path.Names);
        if (text.IsEmpty && value.Tree.Find(path.Names) is not null)
            return ByteString.CopyFromUtf8("\"(in a shared object)\"");
        return text.Length <= MaxShownBytes ? ByteString.CopyFrom(text.Span) : ByteString.CopyFrom($"\"({text.Length} bytes)\"", Encoding.UTF8);
    }

    /// <summary>A member may need the mark of its object, for example to be read as null.</summary>
    private static StoredJson WithMark(StoredJson merged, MemberNames path, StoredJson good)
    {
        string[] mark = [.. path.Names.SkipLast(1), ExactMark.Name];

        // A number marks a later form, which another member may need.
        var isNewer = merged.TextOf(mark).Span is [>= (byte)'0' and <= (byte)'9', ..];
        return isNewer || good.TextOf(mark).IsEmpty || good.Tree.Find(mark) is not null ? merged : merged.With(mark, good);
    }

    /// <returns>Null if no member goes back.</returns>
    private StoredJson? Merge(StoredJson good, StoredJson bad, StoredJson present)
    {
        var merged = present;
        foreach (var (position, path) in paths.Index())
        {
            if ((good.Tree.Find(path.Names) ?? bad.Tree.Find(path.Names)) is not null)
                Result.KnownPaths.Add(position);
            if (AreSame(good.Tree, bad.Tree, path))
                continue;
            var verdict = AreSame(present.Tree, good.Tree, path) ? RevertVerdict.Done
                : AreSame(present.Tree, bad.Tree, path) ? RevertVerdict.Unchanged
                : RevertVerdict.Changed;
            Result.Members.Add(new RevertedMember { Path = position, Verdict = verdict, Good = Show(good, path), Bad = Show(bad, path) });

            // An earlier path may have contained this one.
            if (verdict != RevertVerdict.Unchanged || Result.IsGone || AreSame(merged.Tree, good.Tree, path))
                continue;
            if ((good.FindObstacle(path.Names) ?? merged.FindObstacle(path.Names)) is { } obstacle)
                LeaveAlone(obstacle);
            else
                merged = WithMark(merged.With(path.Names, good), path, good);
        }

        return merged == present || Result.Problem.Length > 0 ? null : merged;
    }

    /// <summary>A binary value has passed through its class, whose code can change or ignore a member.</summary>
    private bool HasFormerValues(ReadOnlyMemory<byte> stored, ReadOnlyMemory<byte> good)
    {
        if (format.ShowAlike(stored, good) is not [var now, var before])
            return false;
        var (written, former) = (ValueTree.Of(now), ValueTree.Of(before));
        return Result.Members.All(member => member.Verdict != RevertVerdict.Unchanged || AreSame(written, former, paths[member.Path]));
    }
}
