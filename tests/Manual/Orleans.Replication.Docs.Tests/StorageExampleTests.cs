namespace Orleans.Replication.Docs.Tests;

/// <summary>Runs the examples of providers and tables. Most checks are in the folder <c>Checks</c>.</summary>
[Trait("Takes", "long")]
public sealed class StorageExampleTests
{
    [Fact]
    public async Task The_examples_of_streams_and_shards_work_on_the_silo_with_all_providers()
    {
        using var silo = new ExampleProcess(new("docs/build/storage.md", "AddRaftStreams")
        {
            Types = ["docs/start/getting-started.md", "docs/build/one-activation.md", "docs/build/streams.md", "docs/operate/shards.md"],
            Checks = "StorageChecks",
        });

        // The check of streams writes a stock outside the shard set that its grain class declares.
        await silo.RunChecksAsync(
            "Orleans:Replication:StrictGrains=false",
            "Orleans:Replication:Shards:orders:Count=2",
            "Orleans:Replication:Shards:orders:Replicas=1");
    }

    [Fact]
    public async Task A_grain_catches_the_failures_of_its_storage_as_the_page_says()
    {
        using var program = new ExampleProcess(new("StorageFailures", ProgramText: null) { Types = ["docs/build/storage.md"] });

        Assert.Contains("Each failure was caught.", await program.RunToEndAsync());
    }

    [Fact]
    public async Task A_unique_value_is_claimed_changed_and_released()
    {
        const string Unique = "docs/build/unique-values.md";
        using var silo = new ExampleProcess(new(Unique, "UseOrleans") { Types = ["docs/build/indexes.md", Unique], Checks = "IndexChecks" });

        await silo.RunChecksAsync();
    }

    [Fact]
    public async Task The_triggers_convert_send_and_keep_a_deadline()
    {
        const string Triggers = "docs/build/triggers.md";
        using var silo = new ExampleProcess(new(Triggers, "UseOrleans") { Types = [Triggers], Checks = "TriggerChecks" });

        await silo.RunChecksAsync();
    }

    [Fact]
    public async Task The_names_of_the_stored_customers_are_split()
    {
        using var program = new ExampleProcess(new("Conversion", ProgramText: null) { Types = ["docs/build/changing-classes.md"] });

        Assert.Contains("Each name was split.", await program.RunToEndAsync());
    }

    [Fact]
    public async Task The_scheduled_job_runs()
    {
        const string Jobs = "docs/build/scheduled-jobs.md";
        using var silo = new ExampleProcess(new(Jobs, "UseOrleans") { Types = [Jobs], Checks = "JobChecks" });

        await silo.RunChecksAsync();
    }

    [Fact]
    public async Task The_group_without_Orleans_prints_its_record()
    {
        using var program = new ExampleProcess(new("docs/libraries/without-orleans.md", "new Words()"));

        Assert.Matches("^hello, version [1-9][0-9]*$", Assert.Single(await program.RunToEndAsync()));
    }

    [Fact]
    public async Task The_group_that_is_wired_by_hand_prints_its_state()
    {
        using var program = new ExampleProcess(new("docs/libraries/without-orleans.md", "new RaftNode("));

        Assert.Equal("hello", Assert.Single(await program.RunToEndAsync()));
    }
}
