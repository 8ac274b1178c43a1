using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Model;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Journals;

/// <summary>A named log-consistency provider. Creates the log views of journaled grains.</summary>
internal sealed class RaftLogConsistencyProvider(
    string name, ProviderValues values, Func<GrainId, IGroupClient> group, int maxCommandBytes, RenamedTypes renamed,
    Serializer views, ViewWarnings warnings, IOldRowGuard? oldRows, IBuildGate? gate)
    : ILogViewAdaptorFactory
{
    /// <summary>Creates the provider with a name.</summary>
    public static RaftLogConsistencyProvider Create(IServiceProvider services, string name)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftLogConsistencyOptions>>().Get(name);
        return new(
            name,
            ProviderValues.Of(services, DataNames.Journals, name),
            services.GetRoute(DataNames.Journals, name, options.Group).For,
            services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.MaxCommandBytes,
            services.GetRequiredService<RenamedTypes>(),
            services.GetRequiredService<Serializer>(),
            new(services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.JournalProtocolServices)),
            services.GetService<IOldRowGuard>(),
            services.GetService<IBuildGate>());
    }

    /// <summary>False, because the journal stores the events itself.</summary>
    public bool UsesStorageProvider => false;

    /// <inheritdoc/>
    public ILogViewAdaptor<TLogView, TLogEntry> MakeLogViewAdaptor<TLogView, TLogEntry>(
        ILogViewAdaptorHost<TLogView, TLogEntry> hostGrain,
        TLogView initialState,
        string grainTypeName,
        IGrainStorage? grainStorage,
        ILogConsistencyProtocolServices services)
        where TLogView : class, new()
        where TLogEntry : class
    {
        var journal = new Journal(JournalTable.Header(name, services.GrainId), () => group(services.GrainId));
        var settings = ViewSnapshots<TLogView>.Settings;
        if (settings is { Every: < 1 })
            throw new ReplicationConfigurationException($"[StoredView] of {typeof(TLogView)} has Every = {settings.Every}. Write 1 or more.");
        return new RaftLogViewAdaptor<TLogView, TLogEntry>(
            hostGrain, initialState, services, journal, values, maxCommandBytes)
        {
            RequireNew = oldRows is null ? null : () => oldRows.RequireNoRowAsync(services.GrainId, grainTypeName),
            Gate = gate,
            Snapshots = settings is null
                ? null
                : new(settings, ViewCode.DigestOf(hostGrain.GetType(), typeof(TLogView), typeof(TLogEntry)), journal, views,
                    renamed.Members, warnings, services),
        };
    }
}

/// <summary>The silo's services that the base class of log views needs, for one activation.</summary>
internal sealed partial class JournalProtocolServices(
    IGrainContext activation, DeepCopier copier, IOptions<ClusterOptions> cluster, ILoggerFactory loggers) : ILogConsistencyProtocolServices
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.JournalProtocolServices).WithPrintableText();

    /// <inheritdoc/>
    public GrainId GrainId => activation.GrainId;

    /// <inheritdoc/>
    public string MyClusterId => cluster.Value.ClusterId;

    /// <inheritdoc/>
    public T DeepCopy<T>(T value) => copier.Copy(value)!;

    /// <inheritdoc/>
    public void ProtocolError(string msg, bool throwexception)
    {
        LogProtocolError(GrainId, msg);
        if (throwexception)
            throw new OrleansException($"{msg} (grain {GrainId})");
    }

    /// <inheritdoc/>
    public void CaughtException(string where, Exception e) => LogCaught(e, GrainId, where);

    /// <inheritdoc/>
    public void CaughtUserCodeException(string callback, string where, Exception e) => LogCaughtInGrain(e, GrainId, callback, where);

    /// <inheritdoc/>
    public void Log(LogLevel level, string format, params object[] args)
    {
        if (!_logger.IsEnabled(level))
            return;
        var text = string.Format(CultureInfo.InvariantCulture, format, args);
        LogProtocol(level, GrainId, text);
    }

    [LoggerMessage(Message = "Journal of {GrainId}: {Text}")]
    private partial void LogProtocol(LogLevel level, GrainId grainId, string text);

    [LoggerMessage(Level = LogLevel.Error, Message = "Journal of {GrainId}: {Text}")]
    private partial void LogProtocolError(GrainId grainId, string text);

    [LoggerMessage(Level = LogLevel.Error, Message = "Journal of {GrainId}: {Location} failed")]
    private partial void LogCaught(Exception exception, GrainId grainId, string location);

    [LoggerMessage(Level = LogLevel.Warning, Message = "Journal of {GrainId}: {Callback} of the grain failed. It was called from {Location}")]
    private partial void LogCaughtInGrain(Exception exception, GrainId grainId, string callback, string location);
}
