using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Serialization.States;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>A process can have several hosts, and the one that records a step need not be the one that commits it.</summary>
public sealed class StepValuesTests
{
    [Fact]
    public void A_step_keeps_its_content_after_the_host_that_has_recorded_it_is_disposed()
    {
        using var committing = CreateHost();
        List<int> numbers = [1];
        Func<List<int>> kept;
        using (CreateHost())
            kept = StepValues.Keep(numbers);

        numbers.Add(2);

        Assert.Equal([1], kept());
    }

    private static ServiceProvider CreateHost()
    {
        var services = new ServiceCollection().AddSerializer().AddSingleton<ValueRecorder>().BuildServiceProvider();
        services.GetRequiredService<ValueRecorder>();
        return services;
    }
}
