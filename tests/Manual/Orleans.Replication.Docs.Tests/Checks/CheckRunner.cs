global using Orleans.Replication;
global using Xunit;
using System.Diagnostics;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Threading.Channels;

/// <summary>The checks of an example: each public method of the derived class. They run one after the other.</summary>
internal abstract class Checks
{
    public IServiceProvider Services { get; set; } = null!;

    public ChannelReader<string> Log { get; set; } = null!;

    protected IGrainFactory Grains => Services.GetRequiredService<IGrainFactory>();

    protected IReplicationGroup Group => Services.GetRequiredService<IReplicationGroup>();

    /// <summary>Waits for the next log message that contains a text.</summary>
    protected async Task<string> LoggedAsync(string text)
    {
        while (true)
        {
            var message = await Log.ReadAsync();
            if (message.Contains(text, StringComparison.Ordinal))
                return message;
        }
    }
}

/// <summary>
/// Runs the checks when the host of a page's program has started, without a change to that program. The process ends when
/// a check fails, or when its standard input is closed.
/// </summary>
internal sealed class CheckRunner : IObserver<DiagnosticListener>, IObserver<KeyValuePair<string, object?>>, ILoggerProvider, ILogger
{
    private readonly Channel<string> _log = Channel.CreateUnbounded<string>();

    [ModuleInitializer]
    public static void Attach()
    {
        DiagnosticListener.AllListeners.Subscribe(new CheckRunner());
        new Thread(() =>
        {
            Console.In.ReadToEnd();
            Process.GetCurrentProcess().Kill();
        })
        { IsBackground = true }.Start();
    }

    public void OnNext(DiagnosticListener listener)
    {
        if (listener.Name == "Microsoft.Extensions.Hosting")
            listener.Subscribe(this);
    }

    public void OnNext(KeyValuePair<string, object?> item)
    {
        if (item is not { Key: "HostBuilt", Value: IHost { Services: var services } })
            return;
        services.GetRequiredService<ILoggerFactory>().AddProvider(this);
        services.GetRequiredService<IHostApplicationLifetime>().ApplicationStarted.Register(() => Task.Run(() => RunAsync(services)));
    }

    public void OnCompleted() { }

    public void OnError(Exception error) { }

    public ILogger CreateLogger(string categoryName) => this;

    public bool IsEnabled(LogLevel logLevel) => true;

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public void Log<TState>(LogLevel level, EventId id, TState state, Exception? error, Func<TState, Exception?, string> format) =>
        _log.Writer.TryWrite(format(state, error));

    public void Dispose() { }

    private async Task RunAsync(IServiceProvider services)
    {
        var current = "the search for checks";
        try
        {
            var type = typeof(Checks).Assembly.GetTypes().Single(type => type.BaseType == typeof(Checks));
            var checks = (Checks)Activator.CreateInstance(type)!;
            (checks.Services, checks.Log) = (services, _log.Reader);
            var methods = type.GetMethods(BindingFlags.Public | BindingFlags.Instance | BindingFlags.DeclaredOnly);
            Assert.NotEmpty(methods);
            foreach (var method in methods)
            {
                current = method.Name;
                await ((Task)method.Invoke(checks, [])!).WaitAsync(TimeSpan.FromMinutes(1));
            }

            Console.WriteLine("All checks have passed.");
        }
        catch (Exception error)
        {
            Console.Error.WriteLine($"{current} has failed: {error}");
            Process.GetCurrentProcess().Kill();
        }
    }
}
