using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Dashboard;
using Orleans.Storage;

namespace Orleans.Replication.Samples.Tests;

/// <summary>The status with which a web application answers a failed save. build/first-hour.sh causes real failures.</summary>
public sealed class FailureFilterTests
{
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

    private static OrleansException FailedSave(Exception cause) =>
        new("Error from storage provider.", new RaftGrainStorageException("Failed to write.", cause));

    private static async Task<int?> StatusAfterAsync(Exception error)
    {
        var lifetime = new ApplicationLifetime(NullLogger<ApplicationLifetime>.Instance);
        lifetime.NotifyStarted();
        await using var services = new ServiceCollection().AddSingleton<IHostApplicationLifetime>(lifetime).BuildServiceProvider();
        var request = EndpointFilterInvocationContext.Create(new DefaultHttpContext { RequestServices = services });

        var answer = await FailureFilter.InvokeAsync(request, _ => throw error);

        return Assert.IsAssignableFrom<IStatusCodeHttpResult>(answer).StatusCode;
    }
}
