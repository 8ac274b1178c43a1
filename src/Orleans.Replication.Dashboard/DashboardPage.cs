using System.Security.Cryptography;
using System.Text;

namespace Orleans.Replication.Dashboard;

/// <summary>The page as one document. Its security policy allows only its own style and script, and requests to its origin.</summary>
internal static class DashboardPage
{
    private static readonly string Style = Read("dashboard.css");
    private static readonly string Script = Read("dashboard.js");

    public static byte[] Html { get; } = Encoding.UTF8.GetBytes(Read("dashboard.html")
        .Replace("<style></style>", $"<style>{Style}</style>", StringComparison.Ordinal)
        .Replace("<script></script>", $"<script>{Script}</script>", StringComparison.Ordinal));

    public static string SecurityPolicy { get; } =
        $"default-src 'none'; style-src '{Hash(Style)}'; script-src '{Hash(Script)}'; connect-src 'self'; img-src data:; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

    private static string Hash(string text) => $"sha256-{Convert.ToBase64String(SHA256.HashData(Encoding.UTF8.GetBytes(text)))}";

    /// <summary>Browsers normalize line endings before they compare the hash.</summary>
    private static string Read(string name)
    {
        using var reader = new StreamReader(typeof(DashboardPage).Assembly.GetManifestResourceStream(name)!);
        return reader.ReadToEnd().ReplaceLineEndings("\n");
    }
}
