using System.Diagnostics;

namespace Orleans.Replication.Tests.Samples;

/// <summary>Linux network namespaces on one bridge. For a process in one of them, the others are other machines: 10.99.0.1, 10.99.0.2 and so on.</summary>
internal sealed class NetworkNamespaces : IDisposable
{
    private readonly string _prefix = $"repl{Guid.NewGuid():N}";
    private readonly int _count;

    /// <summary>Creates the namespaces. Skips the test when this process may not do that, or when a program is missing.</summary>
    public NetworkNamespaces(int count)
    {
        _count = count;
        Assert.SkipUnless(OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess, "Network namespaces need Linux and root.");
        RequireProgram("ip", package: "iproute2");
        RequireProgram("tc", package: "iproute2");
        try
        {
            RunOrSkip("ip", "netns", "add", Bridge);
            RunOrSkip("ip", "-n", Bridge, "link", "add", "bridge", "type", "bridge");
            Ip("-n", Bridge, "link", "set", "bridge", "up");
            for (var i = 0; i < count; i++)
                Connect(i);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The namespace of the bridge. A process there reaches all others, and they reach it after <see cref="OpenBridge"/>.</summary>
    public string Bridge => $"{_prefix}-bridge";

    /// <summary>The IP address inside a namespace, until it is changed.</summary>
    public static string Address(int index) => $"10.99.0.{index + 1}";

    /// <summary>Gives the bridge an address of its own, for a server that all namespaces use.</summary>
    public void OpenBridge(string address) => Ip("-n", Bridge, "address", "add", $"{address}/24", "dev", "bridge");

    /// <summary>Replaces the IP address inside a namespace. Nothing answers at the old one afterwards.</summary>
    public void ChangeAddress(int index, string address)
    {
        Ip("-n", Name(index), "address", "flush", "dev", "eth0");
        Ip("-n", Name(index), "address", "add", $"{address}/24", "dev", "eth0");
    }

    /// <summary>The command that runs a program inside a namespace.</summary>
    public ProcessStartInfo Enter(int index, string program, params string[] arguments) => new("ip", ["netns", "exec", Name(index), program, .. arguments]);

    /// <summary>The name of a namespace for <c>ip netns</c>.</summary>
    public string Name(int index) => $"{_prefix}-{index}";

    /// <summary>Sets whether packets from and to a namespace arrive. Those that do not are dropped without an error, as by a broken switch.</summary>
    public void SetLink(int index, bool sends, bool receives)
    {
        LimitQueue(Name(index), "eth0", sends);
        LimitQueue(Bridge, $"port{index}", receives);
    }

    public void Dispose()
    {
        for (var i = 0; i < _count; i++)
            Run("ip", "netns", "del", Name(i));
        Run("ip", "netns", "del", Bridge);
    }

    private void Connect(int index)
    {
        Ip("netns", "add", Name(index));
        Ip("-n", Name(index), "link", "add", "eth0", "type", "veth", "peer", "name", $"port{index}", "netns", Bridge);
        Ip("-n", Bridge, "link", "set", $"port{index}", "master", "bridge", "up");
        Ip("-n", Name(index), "address", "add", $"{Address(index)}/24", "dev", "eth0");
        Ip("-n", Name(index), "link", "set", "eth0", "up");
        Ip("-n", Name(index), "link", "set", "lo", "up");
    }

    /// <summary>A queue that holds no packet drops them all. Every kernel has this one.</summary>
    private static void LimitQueue(string name, string device, bool open) =>
        RunOrFail("tc", "-n", name, "qdisc", "replace", "dev", device, "root", "pfifo", "limit", open ? "1000" : "0");

    private static void Ip(params string[] arguments) => RunOrFail("ip", arguments);

    /// <summary>Skips the test when a program of the system is missing.</summary>
    /// <param name="name">The name of the program.</param>
    /// <param name="package">The package that contains it, in Debian and Ubuntu.</param>
    public static void RequireProgram(string name, string package) => Assert.SkipUnless(
        (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator).Any(folder => File.Exists(Path.Combine(folder, name))),
        $"This test needs the program '{name}', which is not on the PATH. Install the package {package} to run the test.");

    /// <summary>Runs a program. Skips the test when it fails, because this process has no permission.</summary>
    public static void RunOrSkip(string program, params string[] arguments)
    {
        var (exitCode, output) = Run(program, arguments);
        Assert.SkipUnless(exitCode == 0, $"Network namespaces are not possible here. '{program} {string.Join(' ', arguments)}' failed: {output}");
    }

    /// <summary>Runs a program that must succeed, and returns its output.</summary>
    public static string RunOrFail(string program, params string[] arguments)
    {
        var (exitCode, output) = Run(program, arguments);
        Assert.True(exitCode == 0, $"{program} {string.Join(' ', arguments)}: {output}");
        return output;
    }

    /// <summary>Runs a program.</summary>
    public static (int ExitCode, string Output) Run(string program, params string[] arguments)
    {
        using var process = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardError = true, RedirectStandardOutput = true })!;
        var errors = process.StandardError.ReadToEndAsync();
        var output = process.StandardOutput.ReadToEnd() + errors.GetAwaiter().GetResult();
        process.WaitForExit();
        return (process.ExitCode, output.Trim());
    }
}
