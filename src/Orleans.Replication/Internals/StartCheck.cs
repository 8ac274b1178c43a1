using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Internals;

/// <summary>
/// Looks for the parts of a feature before the silo starts, so that a refusal or a warning does not come at its first
/// use.
/// </summary>
internal sealed class StartCheck(InternalParts parts, Action<InternalParts> check) : IConfigurationValidator
{
    public static void AddTo(IServiceCollection services, Action<InternalParts> check)
    {
        InternalParts.AddTo(services);
        services.AddSingleton<IConfigurationValidator>(
            provider => new StartCheck(provider.GetRequiredService<InternalParts>(), check));
    }

    public void ValidateConfiguration() => check(parts);
}
