using System.IO.Pipes;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Orleans.Replication.Cli;

/// <summary>Connects the tool with the standard output of its process: a terminal, a file or a pipe.</summary>
internal static class StandardOutput
{
    public static Tool CreateTool()
    {
        if (UnixStream.ServesInput)
            Console.SetIn(new StreamReader(new UnixStream(UnixStream.Input), Console.InputEncoding));
        if (!Console.IsOutputRedirected)
            return OperatingSystem.IsWindows() ? CreateForWindowsConsole() : new();
        if (OpenPipe() is not { } pipe)
            return new() { EscapesJson = true };
        Console.SetOut(new StreamWriter(pipe, Console.Out.Encoding, 16 << 10) { AutoFlush = true });
        return new() { EscapesJson = true, OpenOutput = () => pipe, OutputClosed = pipe.Closed };
    }

    /// <remarks>With UTF-16, the console shows all characters, and keeps its code page for later programs.</remarks>
    private static Tool CreateForWindowsConsole()
    {
        // A redirected output of errors keeps its encoding.
        if (Console.IsErrorRedirected)
            Console.SetError(Console.Error);
        Console.OutputEncoding = Encoding.Unicode;
        return new()
        {
            OpenOutput = () =>
                Encoding.CreateTranscodingStream(Console.OpenStandardOutput(), Encoding.Unicode, Encoding.UTF8),
        };
    }

    /// <returns>Null on Windows if the output is something else, such as a file.</returns>
    private static WatchedPipe? OpenPipe()
    {
        if (!OperatingSystem.IsWindows())
            return new(new UnixStream(UnixStream.Output));
        try
        {
            // The handle of the console is not owned, so it stays open.
            using var output = Console.OpenStandardOutputHandle();
            var handle = new SafePipeHandle(output.DangerousGetHandle(), ownsHandle: false);
            return new(new AnonymousPipeClientStream(PipeDirection.Out, handle));
        }
        catch (Exception error) when (error is IOException or ArgumentException)
        {
            return null;
        }
    }

    /// <summary>
    /// Notices that the reader has gone. The streams of <see cref="Console"/> hide that. It is never closed.
    /// </summary>
    private sealed class WatchedPipe(Stream pipe) : OutputStream
    {
        private static readonly CancellationTokenSource Closing = new();

        public CancellationToken Closed { get; } = Closing.Token;

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            try
            {
                if (!Closed.IsCancellationRequested)
                    pipe.Write(buffer);
            }
            catch (IOException error) when (pipe is PipeStream known ? !known.IsConnected : UnixStream.IsBrokenPipe(error))
            {
                _ = Closing.CancelAsync();
            }
        }
    }
}

/// <summary>A stream that can only be written, and whose writes block.</summary>
internal abstract class OutputStream : Stream
{
    public override bool CanRead => false;
    public override bool CanSeek => false;
    public override bool CanWrite => true;
    public override long Length => throw new NotSupportedException();
    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    public abstract override void Write(ReadOnlySpan<byte> buffer);

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        Write(buffer.Span);
        return default;
    }

    public override void Flush()
    {
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();
    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();
    public override void SetLength(long value) => throw new NotSupportedException();
}
