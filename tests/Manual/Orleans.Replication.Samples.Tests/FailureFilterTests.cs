using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Dashboard;
using Orleans.Storage;

namespace Orleans.Replication.Samples.Tests;

/// <summary>The status with which a web application answers a failed save. build/first-hour.sh causes real failures.</summary>
public sealed class FailureFilterTests
{
    private const string Secret = "ann@example.org";

    [Fact]
    public async Task A_save_that_did_not_happen_answers_503() =>
        Assert.Equal(503, await StatusAfterAsync(FailedSave(new ReplicationUnavailableException("No leader."))));

    [Fact]
    public async Task A_save_that_may_have_happened_answers_504() =>
        Assert.Equal(504, await StatusAfterAsync(FailedSave(new ReplicationOutcomeUnknownException("No answer."))));

    [Fact]
    public async Task A_conflict_of_etags_answers_409() =>
        Assert.Equal(409, await StatusAfterAsync(new InconsistentStateException("Another etag.")));

    [Fact]
    public Task A_state_that_can_never_be_stored_is_a_fault_of_the_application() =>
        Assert.ThrowsAsync<OrleansException>(() => StatusAfterAsync(FailedSave(new ArgumentException("Too large."))));

    [Fact]
    public async Task Only_development_shows_the_message_of_an_exception_that_is_not_of_the_application()
    {
        Exception[] errors =
        [
            Rejection(typeof(ArgumentException)), Rejection(typeof(Newtonsoft.Json.JsonReaderException)),
            Rejection(typeof(CollectionFullException)), new OperationRejectedException(Secret),
            new OperationRejectedException(Secret, "Unknown.Library.Error"), new TimeoutException(Secret),
            new InconsistentStateException(Secret), new ReplicationUnavailableException(Secret),
            new OrleansException(Secret, new OwnTimeoutException()),
        ];

        foreach (var error in errors)
        {
            Assert.DoesNotContain(Secret, (await AnswerAsync(error, Environments.Staging)).ProblemDetails.Detail!, StringComparison.Ordinal);
            Assert.Equal(Secret, (await AnswerAsync(error, Environments.Development)).ProblemDetails.Detail);
        }
    }

    [Fact]
    public async Task An_exception_type_of_the_application_keeps_its_message()
    {
        foreach (var error in (Exception[])[Rejection(typeof(OwnTimeoutException)), new OwnTimeoutException()])
            Assert.Equal(Secret, (await AnswerAsync(error, Environments.Production)).ProblemDetails.Detail);
    }

    [Fact]
    public async Task The_application_is_disposed_after_a_background_service_has_failed()
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Services.AddHostedService<FailingService>();
        var app = builder.Build();
        var service = app.Services.GetServices<IHostedService>().OfType<FailingService>().Single();

        await Assert.ThrowsAsync<InvalidDataException>(app.RunSiloAsync);

        Assert.True(service.IsDisposed);
    }

    private static OperationRejectedException Rejection(Type thrown) => new(Secret, thrown.FullName!);

    private static OrleansException FailedSave(Exception cause) =>
        new("Error from storage provider.", new RaftGrainStorageException("Failed to write.", cause));

    private static async Task<int?> StatusAfterAsync(Exception error) => (await AnswerAsync(error, Environments.Production)).StatusCode;

    private static async Task<ProblemHttpResult> AnswerAsync(Exception error, string environment)
    {
        var lifetime = new ApplicationLifetime(NullLogger<ApplicationLifetime>.Instance);
        lifetime.NotifyStarted();
        await using var services = new ServiceCollection().AddSingleton<IHostApplicationLifetime>(lifetime)
            .AddSingleton<IHostEnvironment>(new HostingEnvironment { EnvironmentName = environment }).BuildServiceProvider();
        var request = EndpointFilterInvocationContext.Create(new DefaultHttpContext { RequestServices = services });

        return Assert.IsType<ProblemHttpResult>(await FailureFilter.InvokeAsync(request, _ => throw error));
    }

    public sealed class OwnTimeoutException() : TimeoutException(Secret);

    private sealed class FailingService(IHostApplicationLifetime lifetime) : BackgroundService
    {
        public bool IsDisposed { get; private set; }

        public override void Dispose()
        {
            IsDisposed = true;
            base.Dispose();
        }

        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            await Task.Delay(Timeout.Infinite, lifetime.ApplicationStarted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw new InvalidDataException();
        }
    }
}
