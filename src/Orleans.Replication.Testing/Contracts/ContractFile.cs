using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Testing.Contracts;

/// <summary>The checked-in contracts of an application.</summary>
/// <param name="mayWrite">False on a build server, where a change of the file would be lost.</param>
internal sealed class ContractFile(string path, bool mayWrite)
{
    private const int MaxShownLines = 20;

    private const string Header = """
        # What this application stores. StateContracts.Verify writes this file: review its changes, and check it in.
        # Keep the retired lines, and those with "#+". Stored records may still have those members.
        """;

    /// <returns>The notes.</returns>
    /// <exception cref="ReplicationConfigurationException">See <see cref="StateContracts"/>.</exception>
    public List<string> Verify(IReadOnlyList<DeclaredContract> declared, IList<string> permits)
    {
        if (declared is not [{ Build: var build }, ..])
        {
            throw new ReplicationConfigurationException(
                "No grain class declares a state in a Raft provider, so there is nothing to verify. Pass the method that adds "
                + "the providers of the silo, and reference the project with the grain classes.");
        }

        var text = File.Exists(path) ? File.ReadAllText(path) : null;
        var former = Parse(text ?? "");
        var retired = new Retirements();
        var notes = Compare(former, declared, permits, retired);
        var lines = ContractText.Write(retired.AddTo(build));
        var formerLines = ContractText.Write(former);

        // The remarks need not be current if the file cannot be written. So an upgrade of this package fails no build.
        var plainLines = ContractText.WithoutRemarks(lines);
        var formerPlainLines = ContractText.WithoutRemarks(formerLines);
        var isSufficient = plainLines == formerPlainLines;
        if (mayWrite ? lines == formerLines && former.HasMarks : isSufficient)
            return notes;
        if (!mayWrite)
        {
            throw new ReplicationConfigurationException(
                $"'{path}' is {(text is null ? "missing" : "outdated")}. The variable CI is set, so the file is not written. Run "
                + $"this test on your machine, and check the file in.{(text is null ? "" : Differences(formerPlainLines, plainLines))}");
        }

        var lineEnd = text?.Contains("\r\n", StringComparison.Ordinal) == true ? "\r\n" : "\n";
        try
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, $"{Header}\n\n{lines}".ReplaceLineEndings(lineEnd));
        }
        catch (Exception error)
            when (isSufficient && error is IOException or UnauthorizedAccessException && File.ReadAllText(path) == text)
        {
            // The checkout is read-only.
        }

        return notes;
    }

    private static string Differences(string former, string now)
    {
        var (before, after) = (WithOwners(former), WithOwners(now));
        return Show('-', [.. before.Except(after)]) + Show('+', [.. after.Except(before)]);

        static string Show(char sign, List<string> lines)
        {
            var shown = lines.Count > MaxShownLines ? [.. lines[..MaxShownLines], $"{lines.Count - MaxShownLines} more lines"] : lines;
            return string.Concat(shown.Select(line => $"{Environment.NewLine}{sign} {line}"));
        }

        static List<string> WithOwners(string text)
        {
            var owner = "";
            return [.. text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(line => line.StartsWith(' ') ? $"{owner}: {line.Trim()}" : owner = line)];
        }
    }

    /// <summary>A new state with the class of a vanished one is probably that state under a new name.</summary>
    private static ContractFindings CompareWithVanished(DeclaredContract own, ContractSet former, List<StateContract> vanished)
    {
        if (vanished.Find(one => ContractRules.IsSuccessor(former, one, own)) is not { } renamed)
            return new([], []);
        vanished.Remove(renamed);
        return new([ContractRules.DescribeRename(renamed.Address)], []);
    }

    /// <summary>A contract shows whether a provider has a serializer of the application, but not which one.</summary>
    private static IEnumerable<string> FindNewSerializers(
        ContractSet former, IReadOnlyList<DeclaredContract> declared, IList<string> permits) =>
        from own in declared
        where own.OtherSerializer is not null && former.States.GetValueOrDefault(own.Address) is { Format: not StateContract.Other }
        let permit = CatalogConflict.PermitOfSerializer(own.Place, own.OtherSerializer!.ToString())
        where !permits.Contains(permit)
        select $"The provider '{own.Place}' has the new serializer {own.OtherSerializer!.Name}, and its records are not converted.\n"
            + $"  If that serializer reads them, add this entry to CatalogChanges, in the test and on the silos: \"{permit}\"";

    private List<string> Compare(
        ContractSet former, IReadOnlyList<DeclaredContract> declared, IList<string> permits, Retirements retired)
    {
        var vanished = former.States.Values.ExceptBy(declared.Select(own => own.Address), state => state.Address).ToList();
        List<string> breaks = [], notes = [];
        foreach (var own in declared)
        {
            var found = former.States.TryGetValue(own.Address, out var state)
                ? ContractComparison.Compare(former, state, own.Build, own.State, retired)
                : CompareWithVanished(own, former, vanished);
            notes.AddRange(found.Notes.Select(note => $"In {own.Address}: {note}"));
            if (found.Breaks.Count == 0 || permits.Contains(own.Permit))
                continue;
            var all = string.Concat(found.Breaks.Take(MaxShownLines).Select(one => $"\n  {one}"));
            breaks.Add($"This build would misread {own.Address}.{all}\n  If the change is deliberate, add this entry to "
                + $"CatalogChanges, in the test and on the silos: \"{own.Permit}\"");
        }

        breaks.AddRange(FindNewSerializers(former, declared, permits).Distinct());
        notes.AddRange(vanished.Select(state => $"This build no longer declares {state.Address}. Its records stay unused."));
        notes.AddRange(ContractRules.FindUnchecked(declared));
        notes.AddRange(ContractRules.FindObstacles(declared));
        if (breaks.Count == 0)
            return notes.ConvertAll(UserText.Printable);
        var unused = permits.Where(permit => permit.StartsWith("contract", StringComparison.Ordinal))
            .Except(declared.Select(own => own.Permit));
        breaks.AddRange(unused.Select(permit => $"The entry \"{permit}\" names no contract of this build."));
        throw new ReplicationConfigurationException(UserText.PrintableLines(
            $"Stored states would not stay readable. '{path}' is unchanged.\n{string.Join('\n', breaks)}"));
    }

    private ContractSet Parse(string text)
    {
        try
        {
            return ContractText.Parse(string.Join('\n', text.Split('\n').Select(SavedText.Line)));
        }
        catch (FormatException error)
        {
            throw new ReplicationConfigurationException($"'{path}' is malformed, and is unchanged. {error.Message}", error);
        }
    }
}
