using System.Buffers;
using System.IO.Pipelines;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Tests.Yamux;

public sealed class BufferUseTests
{
    private readonly CancellationToken _cancellation = Deadline.Token();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_disposal_in_the_middle_of_a_read_leaves_its_buffer_whole(bool onlyTries)
    {
        await using var pair = SessionPair.Start();
        await using var stream = await pair.Dialler.OpenStreamAsync(_cancellation);
        var pipe = new Pipe();
        pipe.Writer.Write("data"u8);
        await pipe.Writer.CompleteAsync();
        var reader = new InterruptedReader(pipe.Reader);
        var input = new StreamInput(stream, reader);
        reader.AfterRead = input.Abandon;

        var read = onlyTries && input.TryRead(out var tried) ? tried : await input.ReadAsync(_cancellation);

        Assert.Equal("data"u8.ToArray(), read.Buffer.ToArray());
        input.AdvanceTo(read.Buffer.End);
    }

    [Fact]
    public async Task A_disposal_in_the_middle_of_a_write_does_not_free_its_memory()
    {
        await using var pair = SessionPair.Start();
        await using var stream = await pair.Dialler.OpenStreamAsync(_cancellation);
        var writer = new InterruptedWriter();
        var output = new StreamOutput(stream, writer);
        writer.BeforeMemory = output.Abandon;

        Assert.False(output.GetMemory().IsEmpty);

        Assert.False(writer.IsCompleted);
    }

    private sealed class InterruptedWriter : PipeWriter
    {
        public Action? BeforeMemory { get; set; }

        /// <summary>A real pipe may return its memory to the pool from then on.</summary>
        public bool IsCompleted { get; private set; }

        public override Memory<byte> GetMemory(int sizeHint = 0)
        {
            BeforeMemory?.Invoke();
            return new byte[sizeHint];
        }

        public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

        public override void Complete(Exception? exception = null) => IsCompleted = true;

        public override void Advance(int bytes) => throw new NotSupportedException();

        public override void CancelPendingFlush() => throw new NotSupportedException();

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
            throw new NotSupportedException();
    }

    /// <summary>Acts as another thread would, just after the pipe has handed out its buffer.</summary>
    private sealed class InterruptedReader(PipeReader inner) : PipeReader
    {
        public Action? AfterRead { get; set; }

        public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            var result = await inner.ReadAsync(cancellationToken);
            AfterRead?.Invoke();
            return result;
        }

        public override bool TryRead(out ReadResult result)
        {
            var hasRead = inner.TryRead(out result);
            AfterRead?.Invoke();
            return hasRead;
        }

        public override void AdvanceTo(SequencePosition consumed) => inner.AdvanceTo(consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) =>
            inner.AdvanceTo(consumed, examined);

        public override void CancelPendingRead() => inner.CancelPendingRead();

        public override void Complete(Exception? exception = null) => inner.Complete(exception);
    }
}
