namespace Orleans.Replication.Model;

/// <summary>Checks secrets and tokens in the options.</summary>
internal static class Secrets
{
    private const int MinChars = 16;
    private const int MaxChars = 1024;

    /// <summary>True when the token is valid, or null.</summary>
    public static bool IsGood(string? token) => token is null or { Length: >= MinChars and <= MaxChars };

    /// <summary>The error message for an invalid token.</summary>
    public static string Problem(string? token) =>
        $"has {token?.Length ?? 0} characters. Write {MinChars} to {MaxChars} that cannot be guessed, for example from 'openssl rand -hex 32'.";
}

/// <summary>A secret in the options of another package. As a service, it is checked for a placeholder at the start.</summary>
internal sealed class PackageSecret(string name, string? value)
{
    public string Name => name;

    public bool IsPlaceholder => value is [_, ..] && Placeholders.IsInSecret(value);
}
