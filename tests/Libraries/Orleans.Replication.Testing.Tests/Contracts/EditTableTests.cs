using System.Reflection;
using System.Text.RegularExpressions;
using Orleans.Replication.Serialization.Classes;
using Leaf = Orleans.Replication.Testing.Tests.Contracts.SampleValues.Leaf;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// Holds each row of EditTable.txt against everything that judges an edit: the real read, the contract, and the leader of an
/// operation. That file explains its columns.
/// </summary>
public sealed partial class EditTableTests(RunningBuilds builds) : IClassFixture<RunningBuilds>
{
    private const string Safe = "safe";
    private const string NoRecord = "stores nothing";

    /// <summary><see cref="EditTests"/> has these. One cannot be serialized, and one needs a setting.</summary>
    private static readonly Type[] WithoutRow = [typeof(Edits.Endless), typeof(Edits.RenamedWithFormerName)];

    private static readonly Dictionary<(string Edit, string Format), string[]> Table = File
        .ReadLines(Path.Combine(AppContext.BaseDirectory, "Contracts", "EditTable.txt")).Where(line => line is [not '#', ..])
        .Select(line => line.Split('|', StringSplitOptions.TrimEntries)).ToDictionary(row => (row[0], row[1]), row => row[2..]);

    public static MatrixTheoryData<string, string> Rows => new(
        typeof(Edits).GetNestedTypes(BindingFlags.NonPublic).Except(WithoutRow).Select(edit => edit.Name),
        [Builds.Binary, Builds.Json, Builds.TextJson]);

    [Theory]
    [MemberData(nameof(Rows))]
    public async Task The_read_the_operation_and_the_contract_agree_with_the_table(string name, string format)
    {
        var classes = BuildsOf(typeof(Edits).GetNestedType(name, BindingFlags.NonPublic)!);
        var fates = await ReadAsync(format, classes);
        var read = fates.Count == 0 ? "kept" : string.Join(", ", fates);
        var onState = Operate(isSent: false);
        var sent = Operate(isSent: true);
        var breaks = Builds.Compare([.. classes.Select(type => builds.Contracts.Describe(format, type))]).Breaks;
        var rollback = breaks.Count > 0 ? "-" : await RollBackAsync(format, classes);

        var found = $"Found: {name} | {format} | {read} | {rollback} | {onState} | {sent} | {string.Join(" & ", breaks.DefaultIfEmpty(Safe))}";
        Assert.True(Table.TryGetValue((name, format), out var row), found);
        Assert.True(row[0] == read && row[1] == rollback && row[2] == onState && row[3] == sent, found);
        var verdicts = row[4] == Safe ? [] : row[4].Split(" & ");
        Assert.True(verdicts.Length == breaks.Count, found);
        Assert.All(verdicts.Zip(breaks), pair => Assert.Contains(pair.First, pair.Second, StringComparison.Ordinal));

        // A contract cannot see what a converter reads. System.Text.Json ignores [Id], so it refuses the first write of some classes.
        if (breaks.Count == 0 && (name, format) != (nameof(Edits.WithConverter), Builds.Json) && (format, read) != (Builds.TextJson, NoRecord))
            Assert.Empty(fates.Except(PermittedLosses(classes[0], classes[1]).Select(member => $"loses {member}")));

        // After a safe edit, an operation of the former build can still change the state.
        if (breaks.Count == 0 && fates.Count == 0 && format == Builds.Binary)
            Assert.StartsWith("runs", onState, StringComparison.Ordinal);

        string Operate(bool isSent) => format == Builds.Binary
            ? $"{builds.Operate(classes[0], classes[^1], isSent)}, {builds.Operate(classes[^1], classes[0], isSent)}"
            : "-";
    }

    private static Type[] BuildsOf(Type edit) =>
        [.. RunningBuilds.Names.Select(name => edit.GetNestedType(name, BindingFlags.NonPublic)).OfType<Type>()];

    /// <summary>A safe edit may lose a member that was [Obsolete], or one that it only removes.</summary>
    private static IEnumerable<string> PermittedLosses(Type before, Type after)
    {
        var former = MembersOf(before);
        var now = MembersOf(after).ConvertAll(member => member.Name);
        var onlyRemoves = !now.Except(former.Select(member => member.Name)).Any();
        return former.Where(member => member.IsDefined(typeof(ObsoleteAttribute)) || (onlyRemoves && IsRemoved(member.Name)))
            .Select(member => member.Name);

        bool IsRemoved(string name) => now.Count(one => one == name) < former.Count(one => one.Name == name);
    }

    /// <summary>Returns the properties of all classes of one build of an edit.</summary>
    private static List<PropertyInfo> MembersOf(Type build) =>
    [
        .. build.DeclaringType!.GetNestedTypes(BindingFlags.NonPublic)
            .Where(type => type.Name.Contains(build.Name, StringComparison.Ordinal))
            .SelectMany(type => type.GetProperties(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic)),
    ];

    /// <param name="mayBeRenamed">False if a build in between had dropped the value. Then another name is another meaning.</param>
    /// <returns>Null if the value is kept.</returns>
    private static string? FateOf(Leaf stored, List<Leaf> all, List<Leaf> read, bool mayBeRenamed)
    {
        if (read.Exists(one => one.Meaning == stored.Meaning && (one.Enum is not null || one.Number == stored.Number)))
            return null;
        if (read.Find(one => one.Number == stored.Number) is not { } heir
            || (heir.Enum is { } value && !Enum.IsDefined(value.GetType(), value)))
            return $"loses {stored.Member}";

        // "OldHealth" beside a new "Health" is a rename. A value is changed if it reaches a member with another meaning.
        var meanings = heir.Enum is null ? read.Select(one => one.Meaning) : Enum.GetNames(heir.Enum.GetType()).Select(MemberNames.Loose);
        var isAkin = heir.Meaning.Contains(stored.Meaning, StringComparison.Ordinal)
            || stored.Meaning.Contains(heir.Meaning, StringComparison.Ordinal);
        var isNewName = !meanings.Contains(stored.Meaning) && !all.Exists(one => one.Meaning == heir.Meaning);
        return mayBeRenamed && (isAkin || isNewName) ? null : $"changes {stored.Member}";
    }

    [GeneratedRegex("(?<=The member )'[^']+'")]
    private static partial Regex NamedMember();

    /// <summary>Returns what is left of a value of the last build, after the build before it has returned and saved it.</summary>
    private async Task<string> RollBackAsync(string format, Type[] classes)
    {
        var value = SampleValues.Create(classes[^1]);
        var history = Builds.HistoryAfter([.. classes.Append(classes[^2]).Select(type => builds.Contracts.Describe(format, type))]);
        try
        {
            // A member that the serializer never stores is no loss of the rollback.
            var stored = await builds.ReadAsync(format, value, classes[^1]);
            var read = await builds.RollBackAsync(format, value, classes[^2], history);
            var lost = SampleValues.LeavesOf(stored).Except(SampleValues.LeavesOf(read)).Select(leaf => $"loses {leaf.Member}");
            return string.Join(", ", lost.Distinct().DefaultIfEmpty("kept"));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return "refuses";
        }
    }

    /// <summary>Returns what the last build does to a record of the first one; nothing if it keeps all values silently.</summary>
    private async Task<List<string>> ReadAsync(string format, Type[] classes)
    {
        var value = SampleValues.Create(classes[0]);
        var stored = SampleValues.LeavesOf(value).ToList();
        HashSet<Leaf> dropped = [];
        List<string> fates = [];
        foreach (var reader in classes[1..])
        {
            builds.Warnings.Clear();
            var result = await builds.ReadAsync(format, value, reader);
            if (result is null)
                return [NoRecord];
            if (result is Exception error)
                return [$"refuses {NamedMember().Match(error.Message)}".TrimEnd()];
            var read = SampleValues.LeavesOf(result).ToList();
            var found = stored.Select(leaf => (Leaf: leaf, Fate: FateOf(leaf, stored, read, !dropped.Contains(leaf)))).ToList();
            dropped.UnionWith(found.Where(one => one.Fate is not null).Select(one => one.Leaf));
            var invented = read.Where(one => one is { Number: not 0, Enum: null } && !stored.Exists(leaf => leaf.Number == one.Number));
            fates =
            [
                .. found.Select(one => one.Fate).OfType<string>().Distinct(),
                .. invented.Select(one => $"invents {one.Member}"),
                .. builds.Warnings.Select(warning => $"warns {NamedMember().Match(warning)}"),
            ];
        }

        return fates;
    }
}
