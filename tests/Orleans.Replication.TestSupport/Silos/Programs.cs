namespace Orleans.Replication.Tests.Silos;

internal static class Programs
{
    /// <summary>Returns the path of a program in PATH, or skips the test.</summary>
    public static string Require(string name)
    {
        var path = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator)
            .Select(folder => Path.Combine(folder, name)).FirstOrDefault(File.Exists);
        Assert.SkipWhen(path is null, $"It needs the program '{name}'.");
        return path!;
    }
}
