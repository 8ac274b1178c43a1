using System.Text.RegularExpressions;

namespace Orleans.Replication.Model;

/// <summary>Finds variables of shells and templates that were not replaced by their values.</summary>
internal static partial class Placeholders
{
    /// <summary>The end of each message about a placeholder.</summary>
    public const string Advice = "Write the value itself, or let the shell or the template replace the variable.";

    /// <summary>The forms with brackets: <c>${X}</c>, <c>$(X)</c>, <c>{{x}}</c>, <c>#{X}</c>, and Azure's references.</summary>
    private const string Bracketed = @"\$\{[^{}]+\}|\$\([A-Za-z_][^()]*\)|\{\{[^{}]+\}\}|#\{[\w.:-]+\}|@Microsoft\.\w+\(.*\)";

    /// <summary>Returns the first placeholder in a text; null if there is none.</summary>
    public static string? Find(string text) => Anywhere().Match(text) is { Success: true } match ? match.Value : null;

    /// <summary>
    /// True if a secret is a placeholder, or contains one. A random secret may contain '$' and '%', so the forms without
    /// brackets count only when they are the whole secret. After an empty variable, a command line passes the next name instead.
    /// </summary>
    public static bool IsInSecret(string secret) => InSecret().IsMatch(SettingText.Clean(secret));

    /// <summary>
    /// True if a secret certainly lacks its value: it names a variable, as <c>prod-${TOKEN}</c> does, or is too short without
    /// its placeholders. A long random secret that contains <c>$(x)</c> by chance is still a secret.
    /// </summary>
    public static bool StandsForSecret(string secret) => IsInSecret(secret)
        && (NamedVariable().IsMatch(secret) || !Secrets.IsGood(InSecret().Replace(SettingText.Clean(secret), "")));

    [GeneratedRegex(@"[$#][{(][A-Z_][A-Z0-9_]{3,}[})]|\{\{[ .\w]{4,}\}\}")]
    private static partial Regex NamedVariable();

    [GeneratedRegex(Bracketed + @"|\$[A-Za-z_]\w*|%[A-Za-z_]\w*%|<[A-Za-z][^<>]*>|^__\w+__$")]
    private static partial Regex Anywhere();

    [GeneratedRegex(Bracketed + @"|^(\$env:\w+|\$[A-Z_][A-Z0-9_]*|\$[A-Za-z]+_[A-Za-z_]*|%[A-Za-z_]\w*%|<[^<>]+>|__\w+__|--\w+:[A-Z].*|)$")]
    private static partial Regex InSecret();
}
