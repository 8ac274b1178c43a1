using System.Globalization;
using System.Text.RegularExpressions;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary>Reads a path as <see cref="ValueText.PathOf"/> prints it, such as <c>Address.Street</c> or <c>Prices["tea bag"]</c>.</summary>
internal static partial class MemberPathParser
{
    private const string WholeValue = "(value)";

    /// <exception cref="ArgumentException">The text is no path.</exception>
    public static MemberNames Parse(string text)
    {
        if (text == WholeValue)
            return new();
        if (Path().Match(text) is not { Success: true } match)
        {
            throw new ArgumentException(
                $"--member is '{text}'. Write a path as 'state history' prints it, such as Address.Street or Prices[\"tea bag\"].");
        }

        return new() { Names = { match.Groups["name"].Captures.Select(name => Unquote(name.Value)) } };
    }

    private static string Unquote(string name) => name is ['"', .. var inner, '"']
        ? Escape().Replace(inner, escape => escape.Length == 2
            ? escape.Value[1..]
            : $"{(char)int.Parse(escape.ValueSpan[2..], NumberStyles.HexNumber, CultureInfo.InvariantCulture)}")
        : name;

    /// <remarks>A shell removes quotes, so a key in brackets needs none.</remarks>
    [GeneratedRegex("""^(?:(?:^|(?<!^)\.)(?<name>[^.\[\]"]+)(?![^.\[])|\[(?<name>"(?:[^"\\]|\\.)*"|[^\]"]+)\])+\z""")]
    private static partial Regex Path();

    [GeneratedRegex("""\\(?:u[0-9a-fA-F]{4}|["\\])""")]
    private static partial Regex Escape();
}
