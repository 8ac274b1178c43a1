using System.CommandLine;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary><c>export</c>: writes the entries of all providers as JSON Lines.</summary>
internal sealed class ExportCommand : ReadingCommand
{
    private readonly Argument<string> _path = DataFiles.PathArgument(
        "The file to create, or - for the standard output. A file with this name is always complete.");

    public ExportCommand() : base(
        "export", "Writes the states, journals and reminders of all grains as JSON Lines, while the cluster serves.", hasFilter: true) =>
        Arguments.Add(_path);

    protected override async Task<int> ReadAsync(Source source, ParseResult arguments, Report report)
    {
        var path = DataFiles.Resolve(arguments.GetRequiredValue(_path));
        if (path == DataFiles.Standard)
        {
            var output = Tool.Of(arguments).OpenLines();
            await using (output.ConfigureAwait(false))
                await WriteAsync(source, arguments, output, showsBar: Console.IsOutputRedirected).ConfigureAwait(false);
            return ExitCodes.Done;
        }

        if (Path.Exists(path))
            throw new ArgumentException($"'{path}' already exists. Choose another name: an export never replaces a file.");
        if (!Directory.Exists(Path.GetDirectoryName(path)))
            throw new ArgumentException($"The folder '{Path.GetDirectoryName(path)}' does not exist.");
        var entries = 0L;
        await WholeFile.WriteAsync(path, async file => entries = await WriteAsync(source, arguments, file, showsBar: true).ConfigureAwait(false))
            .ConfigureAwait(false);

        var bytes = new FileInfo(path).Length;
        report.Write(new { File = path, Entries = entries, Bytes = bytes }, people => people.Line(
            $"{path}: {entries:N0} entries, {bytes:N0} "
            + "bytes."));
        return ExitCodes.Done;
    }

    private async Task<long> WriteAsync(Source source, ParseResult arguments, Stream destination, bool showsBar)
    {
        var request = RequestOf(DataForm.Export, arguments);
        if (!showsBar || !DataFiles.ShowsProgress)
            return await source(request, destination).ConfigureAwait(false);

        var total = await source(new(request) { Form = DataForm.Count }, Stream.Null).ConfigureAwait(false);
        var (lines, entries) = (0L, 0L);
        await DataFiles.WithProgressAsync("Exporting", total, async progressed =>
        {
            var buffered = new BufferedStream(destination, 64 << 10);
            var counting = new LineSink(line =>
            {
                buffered.Write(line.Span);
                if (++lines % 256 == 0)
                    progressed(lines);
            });
            await using (counting.ConfigureAwait(false))
                entries = await source(request, counting).ConfigureAwait(false);
            await buffered.FlushAsync().ConfigureAwait(false);
        }).ConfigureAwait(false);
        return entries;
    }
}
