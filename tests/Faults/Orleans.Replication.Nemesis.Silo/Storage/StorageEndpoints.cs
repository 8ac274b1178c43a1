using System.Globalization;
using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Providers;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Nemesis.Silo.Storage;

/// <summary>
/// The job <c>storage</c>: serves keys and counters from the default grain storage, with the HTTP surface of samples/KeyValue. So the same clients and checkers test both. It uses the storage without grains:
/// the state in the memory of an activation would hide what is stored. With <c>--grains true</c>, each key is a <see cref="CartGrain"/>.
/// With <c>--leased true</c>, the counters are <see cref="LeasedCounters"/>, and with <c>--money true</c>, <see cref="Money"/>.
/// </summary>
internal sealed class StorageEndpoints(int port, IServiceProvider services, IReplicationHost replication) : IHostedService, IAsyncDisposable
{
    private const string StateName = "text";
    private const string Records = "grain-storage";

    private readonly IGrainStorage _storage = services.GetRequiredKeyedService<IGrainStorage>(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME);
    private readonly LeasedCounters? _leased = services.GetRequiredService<IConfiguration>().GetValue<bool>("leased")
        ? new(services.GetRequiredService<IGrainFactory>())
        : null;

    private readonly Money? _money = services.GetRequiredService<IConfiguration>().GetValue<bool>("money")
        ? new(services)
        : null;

    private WebApplication? _server;

    /// <inheritdoc/>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.WebHost.UseKestrelCore().ConfigureKestrel(server => server.ListenLocalhost(port));
        builder.Services.AddRoutingCore();
        _server = builder.Build();
        _server.MapGet("/status", () => TypedResults.Json(Describe(), JsonSerializerOptions.Web));
        var grains = services.GetRequiredService<IConfiguration>().GetValue<bool>("grains") ? services.GetRequiredService<IGrainFactory>() : null;
        _server.MapGet("/kv/{key}", (string key) => AnswerAsync(async () =>
            grains is not null ? await grains.GetGrain<ICartGrain>(key).ReadAsync() : TextOf(await ReadAsync(GrainId.Create("key", key)))));
        _server.MapPut("/kv/{key}", (string key, HttpContext call) => AnswerAsync(async () =>
        {
            var text = await ReadBodyAsync(call);
            if (grains is not null)
                return await grains.GetGrain<ICartGrain>(key).WriteAsync(text);
            return await ChangeAsync(GrainId.Create("key", key), _ => text, call.RequestAborted);
        }));
        _server.MapGet("/counters/{key}", (string key) => AnswerAsync(async () => ToText(
            _money is not null ? await _money.ReadAsync(key)
            : _leased is not null ? await _leased.ReadAsync(key)
            : ToNumber(TextOf(await ReadAsync(GrainId.Create("counter", key)))))));
        _server.MapPost("/counters/{key}/add", (string key, HttpContext call) => AnswerAsync(async () =>
        {
            var amount = ToNumber(await ReadBodyAsync(call));
            if (_money is not null)
                return ToText(await _money.AddAsync(key, amount));
            if (_leased is not null)
                return ToText(await _leased.AddAsync(key, amount));
            return await ChangeAsync(GrainId.Create("counter", key), text => ToText(ToNumber(text) + amount), call.RequestAborted);
        }));
        await _server.StartAsync(cancellationToken);
    }

    /// <inheritdoc/>
    public Task StopAsync(CancellationToken cancellationToken) => _server?.StopAsync(cancellationToken) ?? Task.CompletedTask;

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        _leased?.Dispose();
        return _server?.DisposeAsync() ?? default;
    }

    private static async Task<string> ReadBodyAsync(HttpContext call)
    {
        using var reader = new StreamReader(call.Request.Body);
        return await reader.ReadToEndAsync(call.RequestAborted);
    }

    private static long ToNumber(string text) => text.Length == 0 ? 0 : long.Parse(text, CultureInfo.InvariantCulture);

    private static string ToText(long number) => number.ToString(CultureInfo.InvariantCulture);

    /// <summary>503 if nothing was written, 504 if the outcome is unknown.</summary>
    private static async Task<IResult> AnswerAsync(Func<Task<string>> call)
    {
        try
        {
            return TypedResults.Text(await call());
        }
        catch (RaftGrainStorageException error)
        {
            return TypedResults.Text(error.Message, statusCode: error.OutcomeUnknown ? StatusCodes.Status504GatewayTimeout : StatusCodes.Status503ServiceUnavailable);
        }
    }

    private static string TextOf(GrainState<StoredText> state) => state.State?.Text ?? string.Empty;

    private async Task<GrainState<StoredText>> ReadAsync(GrainId grain)
    {
        var state = new GrainState<StoredText>();
        await _storage.ReadStateAsync(StateName, grain, state);
        return state;
    }

    /// <summary>Reads and writes a state. Starts again if another client has written it meanwhile. Nothing was written then.</summary>
    private async Task<string> ChangeAsync(GrainId grain, Func<string, string> change, CancellationToken aborted)
    {
        while (true)
        {
            aborted.ThrowIfCancellationRequested();
            var state = await ReadAsync(grain);
            var text = change(TextOf(state));
            state.State = new StoredText { Text = text };
            try
            {
                await _storage.WriteStateAsync(StateName, grain, state);
                return text;
            }
            catch (InconsistentStateException)
            {
            }
        }
    }

    private object Describe() => new
    {
        replication.PeerId,
        Groups = replication.Groups.Select(group => (Status: group.GetStatus(), Records: CountRecords(group))).Select(group => new
        {
            group.Status.Name,
            Role = ToText(group.Status.Role),
            group.Status.Term,
            group.Status.Leader,
            group.Status.CommitIndex,
            group.Status.AppliedIndex,
            group.Status.Quarantine,
            Members = group.Status.Members.Select(member => new { PeerId = member.Id, Role = ToText(member.Role) }),
            group.Records,
        }),
    };

    /// <summary>The number of states in this silo's replica; 0 while it is opened or deleted.</summary>
    private static int CountRecords(RaftGroup group)
    {
        try
        {
            using var records = group.OpenSnapshot(Records);
            return records.Scan(default).Count();
        }
        catch (Exception error) when (error is RaftException or ObjectDisposedException)
        {
            return 0;
        }
    }

    private static string ToText(Enum value) => value.ToString().ToLowerInvariant();

    /// <summary>A stored state.</summary>
    internal sealed class StoredText
    {
        /// <summary>The value of a key, or the number of a counter; empty if it was never written.</summary>
        public string Text { get; set; } = string.Empty;
    }
}
