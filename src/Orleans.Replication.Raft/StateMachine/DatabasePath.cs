using System.Runtime.InteropServices;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// A path in UTF-8, as RocksDB expects it on every system. RocksDbSharp converts it only when it opens a database. Its
/// other methods pass the ANSI code page on Windows, which changes a name such as <c>C:\Users\Zoë</c>.
/// </summary>
internal sealed class DatabasePath(string path) : IDisposable
{
    public IntPtr Handle { get; } = Marshal.StringToCoTaskMemUTF8(path);

    public void Dispose() => Marshal.FreeCoTaskMem(Handle);
}
