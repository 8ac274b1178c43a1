using System.Text.RegularExpressions;

namespace Orleans.Replication.Cli;

/// <summary>Finds the statements and the names in SQL, and quotes names and texts. DuckDB does the parsing.</summary>
internal static partial class SqlText
{
    /// <summary>Returns the statements without their semicolons. Those that are only comments are left out.</summary>
    public static List<string> Split(string sql)
    {
        List<string> statements = [];
        var start = 0;
        foreach (var end in TokensOf(sql).Where(token => token.Value == ";").Select(token => token.Index).Append(sql.Length))
        {
            if (TokensOf(sql[start..end]).Any())
                statements.Add(sql[start..end].Trim());
            start = end + 1;
        }

        return statements;
    }

    /// <summary>Returns the first word of a statement, in upper case.</summary>
    public static string VerbOf(string statement) => TokensOf(statement).First().Value.ToUpperInvariant();

    /// <summary>True if the SQL has <c>owner.name</c>, in any case and with or without quotes.</summary>
    /// <param name="owner">Null for any.</param>
    public static bool Qualifies(string sql, string? owner, string name)
    {
        var words = TokensOf(sql).Select(token => Unquote(token.Value)).ToList();
        return Enumerable.Range(2, Math.Max(0, words.Count - 2))
            .Any(at => words[at - 1] == "." && AreSame(words[at], name) && (owner is null || AreSame(words[at - 2], owner)));
    }

    public static bool AreSame(string name, string other) => name.Equals(other, StringComparison.OrdinalIgnoreCase);

    public static string Name(string name) => $"\"{name.Replace("\"", "\"\"", StringComparison.Ordinal)}\"";

    /// <summary>Like <see cref="Name"/>, for people: a plain word gets no quotes.</summary>
    public static string ShortName(string name) => PlainWord().IsMatch(name) ? name : Name(name);

    public static string Literal(string text) => $"'{text.Replace("'", "''", StringComparison.Ordinal)}'";

    private static string Unquote(string token) =>
        token is ['"', .. var name, '"'] ? name.Replace("\"\"", "\"", StringComparison.Ordinal) : token;

    private static IEnumerable<Match> TokensOf(string sql) => Tokens().Matches(sql).Where(token => !token.Groups["comment"].Success);

    [GeneratedRegex(
        """
        (?<comment> --[^\r\n]* | /\* (?> /\* (?<open>) | \*/ (?<-open>) | (?!\*/) . )* \*/ )
        | [eE] ' (?> [^'\\] | \\. | '' )* '
        | ' (?> [^'] | '' )* '
        | " (?> [^"] | "" )* "
        | (?<tag> \$ (?: [^\W\d] \w* )? \$ ) .*? \k<tag>
        | \w [\w$]*
        | \S
        """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.Singleline)]
    private static partial Regex Tokens();

    [GeneratedRegex(@"\A[^\W\d]\w*\z")]
    private static partial Regex PlainWord();
}
