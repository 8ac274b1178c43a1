using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>A silo that never starts, with one provider for each serializer.</summary>
public sealed class ValueProviders : IDisposable
{
    public const string Binary = "binary", Json = "json", TextJson = "text-json", Unknown = "unknown";

    private IHost? _host;

    /// <summary>True to write JSON as a cluster of version 10 does.</summary>
    public bool HasNewestForms { get; init; }

    internal OrdinaryCodeTests.Entries Log { get; } = new();

    public void Dispose() => _host?.Dispose();

    internal ProviderValues Of(string format) => ProviderValues.Of((_host ??= Build()).Services, DataNames.Storage, format);

    internal async Task<T> WriteAsync<T>(string format, T value)
    {
        var record = await Of(format).WriteAsync(value, "The state", header: default, state: default, TestContext.Current.CancellationToken);
        return (await Of(format).ReadAsync<T>(record, state: default, TestContext.Current.CancellationToken))!;
    }

    /// <returns>The message, which shows no value.</returns>
    internal async Task<string> AssertRefusedAsync<T>(string format, T value, string reason)
    {
        var error = await Assert.ThrowsAsync<ArgumentException>(() => WriteAsync(format, value));
        Assert.True(error.Message.Contains(reason, StringComparison.Ordinal), error.Message);
        Assert.DoesNotContain("secret", error.Message, StringComparison.Ordinal);
        return error.Message;
    }

    private static SystemTextJsonGrainStorageSerializer CreateTextJson() => new(Options.Create(new SystemTextJsonGrainStorageSerializerOptions()));

    private IHost Build()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Logging.AddProvider(Log);
        builder.UseOrleans(silo => silo.UseLocalhostClustering().AddRaftReplication(_ => { })
            .AddRaftGrainStorage(Json).AddRaftGrainStorage(Binary)
            .AddRaftGrainStorage(TextJson, options => options.GrainStorageSerializer = CreateTextJson())
            .AddRaftGrainStorage(Unknown, options => options.GrainStorageSerializer = new Wrapper(CreateTextJson())));
        builder.Services.AddOptions<RaftGrainStorageOptions>(Binary).Configure<Serializer>(
            (options, serializer) => options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer));
        if (HasNewestForms)
        {
            builder.Services.AddOptions<RaftGrainStorageOptions>(Json).Configure<IGrainStorageSerializer, InternalParts, JsonAdvice>(
                (options, stock, parts, advice) => options.GrainStorageSerializer = JsonContracts.AddTo(stock, parts, advice));
        }

        return builder.Build();
    }

    /// <summary>Hides which serializer it calls, as one that encrypts would.</summary>
    private sealed class Wrapper(IGrainStorageSerializer inner) : IGrainStorageSerializer
    {
        public BinaryData Serialize<T>(T? input) => inner.Serialize(input);

        public T? Deserialize<T>(BinaryData input) => inner.Deserialize<T>(input);
    }
}
