using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Orleans.Replication.Nemesis.Http;

namespace Orleans.Replication.Nemesis.Containers;

/// <summary>A name server with one name, as a headless service has it. The test sets its addresses. Answers over UDP (RFC 1035).</summary>
internal sealed class NameServer : IAsyncDisposable
{
    private const int Port = 53;
    private const int HeaderBytes = 12;
    private const ushort AddressRecord = 1;
    private const ushort Response = 0x8400; // A response of the server that owns the name.
    private const ushort NoSuchName = 3;

    private readonly Socket _socket;
    private readonly string _name;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _running;
    private volatile IPAddress[] _addresses = [];

    /// <param name="networkNamespace">The network namespace in which it listens.</param>
    /// <param name="address">Its address there.</param>
    /// <param name="name">The only name that it knows, without a dot at the end.</param>
    public NameServer(string networkNamespace, string address, string name)
    {
        _name = name;
        _socket = NamespaceSocket.Open(networkNamespace, SocketType.Dgram);
        _socket.Bind(new IPEndPoint(IPAddress.Parse(address), Port));
        _running = Task.Run(RunAsync);
    }

    /// <summary>The addresses of the name. Without one, the name does not exist.</summary>
    public IReadOnlyList<IPAddress> Addresses
    {
        get => _addresses;
        set => _addresses = [.. value];
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _socket.Dispose();
        _stopping.Dispose();
    }

    private async Task RunAsync()
    {
        var query = new byte[512];
        while (true)
        {
            var received = await _socket.ReceiveFromAsync(query, new IPEndPoint(IPAddress.Any, 0), _stopping.Token);
            await _socket.SendToAsync(Answer(query.AsSpan(0, received.ReceivedBytes)), received.RemoteEndPoint, _stopping.Token);
        }
    }

    private byte[] Answer(ReadOnlySpan<byte> query)
    {
        var end = HeaderBytes;
        var labels = new List<string>();
        for (; query[end] > 0; end += query[end] + 1)
            labels.Add(Encoding.ASCII.GetString(query.Slice(end + 1, query[end])));
        var isKnown = string.Join('.', labels).Equals(_name, StringComparison.OrdinalIgnoreCase);
        var type = BinaryPrimitives.ReadUInt16BigEndian(query[(end + 1)..]);
        var addresses = _addresses;
        IPAddress[] found = isKnown && type == AddressRecord ? addresses : [];

        // The question comes back, without the records that a client may add.
        var answer = new List<byte>(query[..(end + 5)].ToArray());
        Write(2, (ushort)(Response | (isKnown && addresses.Length > 0 ? 0 : NoSuchName)));
        Write(6, (ushort)found.Length);
        Write(8, 0);
        Write(10, 0);
        foreach (var address in found)
        {
            // The name in the question, an address in the internet, 0 s to live, 4 bytes.
            answer.AddRange([0xC0, HeaderBytes, 0, (byte)AddressRecord, 0, 1, 0, 0, 0, 0, 0, 4, .. address.GetAddressBytes()]);
        }

        return [.. answer];

        void Write(int position, ushort value) => (answer[position], answer[position + 1]) = ((byte)(value >> 8), (byte)value);
    }
}
