using System.CommandLine;
using System.Text;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary><c>changes</c>: prints a feed of changes.</summary>
internal sealed class ChangesCommand : DataCommand
{
    private const string Text = $$"""
        Prints the changes of a feed as JSON Lines: a plain row for each state, and "{{RowFormat.DeletedName}}":true for a deletion.

        A line with "{{RowFormat.CursorName}}" follows each page. A line with "{{RowFormat.StartsOverName}}" means: forget all earlier rows.
        """;

    private readonly Argument<string> _name = new("NAME") { Description = "The feed, as 'status' names it." };

    private readonly Option<string?> _after = new("--after")
    {
        Description = "Continues after this cursor. Default: begins with all states.",
        HelpName = "CURSOR",
    };

    private readonly Option<bool> _follow = new("--follow") { Description = "Waits for further changes, until Ctrl+C." };

    public ChangesCommand() : base("changes", Text)
    {
        Arguments.Add(_name);
        Options.Add(_after);
        Options.Add(_follow);
    }

    protected override bool OnlyPrints => true;

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var follows = arguments.GetValue(_follow);
        var request = new ChangesRequest { Feed = arguments.GetRequiredValue(_name), Cursor = arguments.GetValue(_after) ?? "" };
        var tool = Tool.Of(arguments);
        var output = tool.OpenOutput();
        await using var closing = output.ConfigureAwait(false);
        try
        {
            do
            {
                var (page, lines) = await ReadPageAsync(client, request, cancellationToken).ConfigureAwait(false);
                output.Write(Encoding.UTF8.GetBytes(tool.EscapesJson ? AsciiJson.Escape(lines) : lines));
                await output.FlushAsync(CancellationToken.None).ConfigureAwait(false);
                request.Cursor = page.Cursor;
                request.Waits = page.IsAtEnd;
            }
            while (follows || !request.Waits);
        }
        catch (OperationCanceledException) when (follows && cancellationToken.IsCancellationRequested)
        {
            // Ctrl+C is the way to end it.
        }

        return ExitCodes.Done;
    }

    /// <summary>Returns the lines of a whole page. So each printed row is followed by a cursor that includes it.</summary>
    private static async Task<(ChangesReply Page, string Lines)> ReadPageAsync(
        AdminClient client, ChangesRequest request, CancellationToken cancellationToken)
    {
        using var rows = new MemoryStream();
        var reply = await client.AskRowsAsync(new() { Changes = request }, rows, cancellationToken).ConfigureAwait(false);
        var page = reply.Changes;
        if (request.Waits && rows.Length == 0 && !page.StartsOver)
            return (page, "");
        var first = page.StartsOver ? $"{{\"{RowFormat.StartsOverName}\":true}}\n" : "";
        var last = $"{{\"{RowFormat.CursorName}\":\"{page.Cursor}\"}}\n";
        return (page, first + Encoding.UTF8.GetString(rows.GetBuffer(), 0, (int)rows.Length) + last);
    }
}
