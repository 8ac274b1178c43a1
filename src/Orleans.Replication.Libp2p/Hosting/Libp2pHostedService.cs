using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace Orleans.Replication.Libp2p.Hosting;

/// <summary>Validates the options when the application starts.</summary>
internal sealed class Libp2pOptionsValidator : IValidateOptions<Libp2pOptions>
{
    public ValidateOptionsResult Validate(string? name, Libp2pOptions options)
    {
        try
        {
            options.Validate();
            return ValidateOptionsResult.Success;
        }
        catch (ArgumentException error)
        {
            return ValidateOptionsResult.Fail(error.Message);
        }
    }
}

/// <summary>Starts and stops the host with the application.</summary>
internal sealed class Libp2pHostedService(Libp2pHost host) : IHostedService
{
    public Task StartAsync(CancellationToken cancellationToken) => host.StartAsync(cancellationToken);

    public Task StopAsync(CancellationToken cancellationToken) => host.StopAsync(cancellationToken);
}
