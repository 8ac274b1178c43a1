using System.Text.RegularExpressions;
using Orleans.Replication.Tests.Samples;

namespace Orleans.Replication.Nemesis.Nat;

/// <summary>How a router translates the addresses of the machines behind it.</summary>
public enum NatKind
{
    /// <summary>Keeps the port, and accepts packets only from the address and port that the machine has sent to.</summary>
    Cone,

    /// <summary>Keeps the port, and forwards port 4001 from everywhere.</summary>
    FullCone,

    /// <summary>Uses a new port for each destination.</summary>
    Symmetric,
}

/// <summary>A small internet of network namespaces: a machine in the cloud, and two homes behind routers with NAT. Nothing leads out of it.</summary>
internal sealed class NatNetwork : IDisposable
{
    /// <summary>The address of the machine in the cloud.</summary>
    public const string CloudAddress = "198.51.100.10";

    private readonly string _prefix = $"nat{Guid.NewGuid():N}";
    private readonly List<string> _namespaces = [];
    private readonly string[] _routerAddresses = ["198.51.100.1", "198.51.100.2"];
    private int _addressChanges;

    /// <summary>Makes it. Skips the test where that is not possible.</summary>
    public NatNetwork(NatKind first, NatKind second)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess, "Network namespaces need Linux and root.");
        NetworkNamespaces.RequireProgram("ip", package: "iproute2");
        NetworkNamespaces.RequireProgram("ss", package: "iproute2");
        NetworkNamespaces.RequireProgram("nft", package: "nftables");
        NetworkNamespaces.RequireProgram("sysctl", package: "procps");
        try
        {
            NetworkNamespaces.RunOrSkip("ip", "netns", "add", Internet);
            _namespaces.Add(Internet);
            NetworkNamespaces.RunOrSkip("ip", "-n", Internet, "link", "add", "bridge", "type", "bridge");
            Ip("-n", Internet, "link", "set", "bridge", "up");
            Add(Cloud);
            ConnectToInternet(Cloud, "eth0", CloudAddress);
            AddHome(1, first);
            AddHome(2, second);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The namespace of the machine in the cloud.</summary>
    public string Cloud => $"{_prefix}-cloud";

    private string Internet => $"{_prefix}-internet";

    /// <summary>The namespace of the machine in a home.</summary>
    /// <param name="number">1 or 2.</param>
    public string Home(int number) => $"{_prefix}-home{number}";

    /// <summary>The public address of a home's router.</summary>
    public string RouterAddress(int number) => _routerAddresses[number - 1];

    /// <summary>Whether the machines in the homes have a connection that goes through no other machine.</summary>
    public bool IsDirect() => HasConnection(1, 2) || HasConnection(2, 1);

    /// <summary>The bytes that each direct connection of the first home has received, by its ports.</summary>
    public Dictionary<string, string> ReadDirectTraffic() => Regex
        .Matches(
            NetworkNamespaces.RunOrFail("ip", "netns", "exec", Home(1), "ss", "-tniOH", "state", "established", "dst", RouterAddress(2)),
            @"(\S+:\d+\s+\S+:\d+) .*bytes_received:(\d+)")
        .ToDictionary(match => match.Groups[1].Value, match => match.Groups[2].Value);

    /// <summary>Sets whether a home's router reaches the internet. Without it, packets are lost without an error.</summary>
    public void SetOnline(int number, bool isOnline) =>
        Ip(["-n", Internet, "link", "set", $"port{number}", .. isOnline ? (string[])["master", "bridge"] : ["nomaster"]]);

    /// <summary>Gives a home's router another public address. It then forgets its mappings.</summary>
    public void ChangeAddress(int number)
    {
        _routerAddresses[number - 1] = $"198.51.100.{100 + (_addressChanges++ % 100)}";
        Ip("-n", Router(number), "address", "flush", "dev", "wan");
        Ip("-n", Router(number), "address", "add", $"{RouterAddress(number)}/24", "dev", "wan");
    }

    /// <summary>Makes a home's router forget its mappings. From then on, it makes new ones only for new connections.</summary>
    public void ForgetMappings(int number)
    {
        NetworkNamespaces.RunOrFail("ip", "netns", "exec", Router(number), "sysctl", "-qw", "net.netfilter.nf_conntrack_tcp_loose=0");
        Ip("-n", Router(number), "link", "set", "wan", "down");
        Ip("-n", Router(number), "link", "set", "wan", "up");
    }

    public void Dispose()
    {
        foreach (var name in _namespaces)
            NetworkNamespaces.Run("ip", "netns", "del", name);
    }

    private string Router(int number) => $"{_prefix}-router{number}";

    private bool HasConnection(int from, int to) =>
        NetworkNamespaces.RunOrFail("ip", "netns", "exec", Home(from), "ss", "-tnH", "state", "established", "dst", RouterAddress(to)).Length > 0;

    private void AddHome(int number, NatKind kind)
    {
        var router = Router(number);
        var machine = $"10.91.{number}.2";
        Add(router);
        Add(Home(number));
        ConnectToInternet(router, "wan", RouterAddress(number));
        Ip("link", "add", "lan", "netns", router, "type", "veth", "peer", "name", "eth0", "netns", Home(number));
        Ip("-n", router, "address", "add", $"10.91.{number}.1/24", "dev", "lan");
        Ip("-n", router, "link", "set", "lan", "up");
        Ip("-n", Home(number), "address", "add", $"{machine}/24", "dev", "eth0");
        Ip("-n", Home(number), "link", "set", "eth0", "up");
        Ip("-n", Home(number), "route", "add", "default", "via", $"10.91.{number}.1");
        NetworkNamespaces.RunOrFail("ip", "netns", "exec", router, "sysctl", "-qw", "net.ipv4.ip_forward=1");
        NetworkNamespaces.RunOrFail("ip", "netns", "exec", router, "nft", $$"""
            table ip nat {
              chain post { type nat hook postrouting priority 100; oifname wan meta l4proto { tcp, udp, icmp } masquerade {{(kind == NatKind.Symmetric ? "fully-random" : "")}}; }
              chain pre { type nat hook prerouting priority -100; {{(kind == NatKind.FullCone ? $"iifname wan tcp dport 4001 dnat to {machine};" : "")}} }
            }
            table ip filter {
              chain inward { type filter hook input priority 0; policy accept; iifname wan ct state { established, related } accept; iifname wan ip protocol icmp accept; iifname wan drop; }
              chain through { type filter hook forward priority 0; policy accept; iifname wan ct status dnat accept; iifname wan ct state { established, related } accept; iifname wan drop; }
            }
            """);
    }

    private void Add(string name)
    {
        Ip("netns", "add", name);
        _namespaces.Add(name);
        Ip("-n", name, "link", "set", "lo", "up");
    }

    private void ConnectToInternet(string name, string device, string address)
    {
        var port = $"port{address.Split('.')[^1]}";
        Ip("link", "add", device, "netns", name, "type", "veth", "peer", "name", port, "netns", Internet);
        Ip("-n", Internet, "link", "set", port, "master", "bridge", "up");
        Ip("-n", name, "address", "add", $"{address}/24", "dev", device);
        Ip("-n", name, "link", "set", device, "up");
    }

    private static void Ip(params string[] arguments) => NetworkNamespaces.RunOrFail("ip", arguments);
}
