using System.Runtime.InteropServices;

namespace Orleans.Replication.Cli;

/// <summary>
/// The redirected standard input or output on Unix. Its calls block, even if the descriptor does not: any program that
/// shares a pipe can change that at any time, as Node.js does. The descriptor is never closed.
/// </summary>
internal sealed class UnixStream(int descriptor) : Stream
{
    public const int Input = 0;
    public const int Output = 1;

    private const int Interrupted = 4;
    private const int BrokenPipe = 32;
    private const short Readable = 1;
    private const short Writable = 4;

    private static readonly int WouldBlock = OperatingSystem.IsLinux() ? 11 : 35;
    private static readonly int ConnectionReset = OperatingSystem.IsLinux() ? 104 : 54;

    public override bool CanRead => descriptor == Input;
    public override bool CanSeek => false;
    public override bool CanWrite => descriptor == Output;
    public override long Length => throw new NotSupportedException();
    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <summary>True if the standard input needs this class.</summary>
    public static bool ServesInput => Console.IsInputRedirected && !OperatingSystem.IsWindows();

    /// <summary>True if a write has failed because the reader has gone. Some programs use sockets as pipes.</summary>
    public static bool IsBrokenPipe(IOException error) => error.HResult == BrokenPipe || error.HResult == ConnectionReset;

    public override int Read(byte[] buffer, int offset, int count)
    {
        nint length;
        while ((length = read(descriptor, ref MemoryMarshal.GetReference(buffer.AsSpan(offset, count)), count)) < 0)
            WaitOrThrow(Marshal.GetLastPInvokeError());
        return (int)length;
    }

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        while (!buffer.IsEmpty)
        {
            if (write(descriptor, ref MemoryMarshal.GetReference(buffer), buffer.Length) is >= 0 and var length)
                buffer = buffer[(int)length..];
            else
                WaitOrThrow(Marshal.GetLastPInvokeError());
        }
    }

    public override void Flush()
    {
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();
    public override void SetLength(long value) => throw new NotSupportedException();

    private void WaitOrThrow(int error)
    {
        if (error != WouldBlock && error != Interrupted)
            throw new IOException(Marshal.GetPInvokeErrorMessage(error), error);

        // If this wait fails, the next read or write reports the reason.
        var request = new PollRequest(descriptor, CanRead ? Readable : Writable, Found: 0);
        _ = poll(ref request, 1, Timeout.Infinite);
    }

    [DllImport("libc", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern nint read(int descriptor, ref byte buffer, nint count);

    [DllImport("libc", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern nint write(int descriptor, ref byte buffer, nint count);

    [DllImport("libc")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern int poll(ref PollRequest requests, nuint count, int milliseconds);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct PollRequest(int Descriptor, short Wanted, short Found);
}
