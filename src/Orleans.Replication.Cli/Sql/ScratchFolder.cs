using System.Runtime.InteropServices;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>A folder for the rows of one query. Only its owner can read it, and it is removed when the command or the process ends.</summary>
internal sealed class ScratchFolder : IDisposable
{
    private readonly ScratchSpace _space;
    private readonly PosixSignalRegistration _hangUp;
    private int _files;

    /// <param name="parent">Null for the system's temporary folder.</param>
    public ScratchFolder(string? parent)
    {
        if (parent is not null && !Directory.Exists(parent))
            throw new ArgumentException($"The folder '{parent}' of --scratch does not exist.");
        _space = new(parent);

        // After Ctrl+C, the process ends without its finally blocks if a write to a pager still blocks. A closed terminal ends it at once.
        AppDomain.CurrentDomain.ProcessExit += OnExit;
        _hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, _ => OnExit(null, EventArgs.Empty));
    }

    public string Location => _space.Location;

    /// <summary>Returns the path for another file with JSON Lines.</summary>
    public string NewPath() => Path.Combine(Location, FormattableString.Invariant($"{++_files}.json"));

    public void Dispose()
    {
        AppDomain.CurrentDomain.ProcessExit -= OnExit;
        _hangUp.Dispose();
        _space.Dispose();
    }

    private void OnExit(object? sender, EventArgs arguments)
    {
        try
        {
            _space.Dispose();
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            Console.Error.WriteLine($"Delete '{Location}'. It may still have rows: {error.Message}");
        }
    }
}
