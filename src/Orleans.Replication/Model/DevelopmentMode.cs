using System.Diagnostics;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Model;

/// <summary>
/// Whether this process runs for a developer: in the environment Development, in a cluster of the test package, or as a
/// Debug build of the application. Each default that differs between development and production asks this service.
/// </summary>
internal sealed record DevelopmentMode(bool IsActive)
{
    private const string DependenciesEnding = ".deps.json";

    /// <summary>The test package registers its own value.</summary>
    public static void AddTo(IServiceCollection services) => services.TryAddSingleton(provider => Detect(
        provider.GetService<IHostEnvironment>(), Assembly.GetEntryAssembly(), AppContext.GetData("APP_CONTEXT_DEPS_FILES") as string));

    /// <summary>Libraries do not count: a Debug build of one package must not weaken a Release build of the application.</summary>
    /// <param name="environment">The environment of the host; null without a host.</param>
    /// <param name="entry">The entry assembly. Under <c>dotnet test</c>, it can be the runner.</param>
    /// <param name="dependencyFiles">
    /// The files with which the runtime was started, with semicolons between them. The first one belongs to the application, also
    /// under a runner.
    /// </param>
    public static DevelopmentMode Detect(IHostEnvironment? environment, Assembly? entry, string? dependencyFiles)
    {
        var file = Path.GetFileName(dependencyFiles?.Split(';')[0]);
        var project = Array.Find(AppDomain.CurrentDomain.GetAssemblies(), one => one.GetName().Name + DependenciesEnding == file);
        return new(environment?.IsDevelopment() == true || IsDebugBuild(entry) || IsDebugBuild(project));
    }

    private static bool IsDebugBuild(Assembly? assembly) =>
        assembly?.GetCustomAttribute<DebuggableAttribute>()?.IsJITOptimizerDisabled == true;
}
