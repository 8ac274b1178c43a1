namespace Orleans.Replication.Libp2p.Tests.Support;

internal static class Tls13
{
    /// <summary>Skips a test where .NET cannot serve TLS 1.3: on macOS, and before Windows 11 and Server 2022.</summary>
    internal static void Require(bool isUsed = true) => Assert.SkipWhen(
        isUsed && !OperatingSystem.IsLinux() && !OperatingSystem.IsWindowsVersionAtLeast(10, 0, 20348),
        "This system has no TLS 1.3 for servers.");
}
