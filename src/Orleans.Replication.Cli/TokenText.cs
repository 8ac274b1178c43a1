using System.Text;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Cli;

/// <summary>
/// Reads the admin token. A silo uses the exact text that it gets from a file, and this text depends on the way: Kubernetes
/// passes all bytes, .NET drops a byte order mark and one line end, and a shell drops all line ends. The tool tries each,
/// and also the text without quotes, because <c>echo</c> on Windows writes them into the file.
/// </summary>
internal static class TokenText
{
    private const string Name = "AdminToken or operator's token";

    public static async Task<RpcToken> ReadAsync(FileInfo file, CancellationToken cancellationToken)
    {
        var text = await File.ReadAllTextAsync(file.FullName, cancellationToken).ConfigureAwait(false);
        if (text.Length == 0)
            throw new ArgumentException($"The token file '{file.FullName}' is empty. Write the silo's AdminToken into it.");
        var bytes = Encoding.UTF8.GetString(await File.ReadAllBytesAsync(file.FullName, cancellationToken).ConfigureAwait(false));
        return new(Name, [.. Forms(text), .. Forms(bytes)]);
    }

    public static RpcToken Read(string text) => new(Name, Forms(text));

    private static string[] Forms(string text) => [text.Trim(), text, text.EndsWith('\n') ? text[..^1] : text, SettingText.Clean(text)];
}
