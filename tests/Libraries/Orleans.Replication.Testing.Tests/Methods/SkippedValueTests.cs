namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary>A missing state whose constructor cannot run is not stored with 0 in place of its initial values.</summary>
public sealed class SkippedValueTests
{
    private readonly InMemoryReplicationGroup _group = new();

    [Theory]
    [InlineData("operation")]
    [InlineData("subtraction")]
    [InlineData("step")]
    [InlineData("update")]
    public async Task A_first_change_that_would_store_a_wrong_value_is_rejected(string change)
    {
        var plan = StateOf<Plan>();

        var error = await Assert.ThrowsAnyAsync<OperationRejectedException>(ChangeAsync);
        Assert.Contains("initial value", error.Message, StringComparison.Ordinal);
        Assert.Equal(0, plan.Version);

        await plan.WriteAsync(new("acme", Seats: 0) { NeedsApproval = false });
        await ChangeAsync();

        Task ChangeAsync() => change switch
        {
            "operation" => plan.ApplyAsync(one => one.Join()).AsTask(),
            "subtraction" => plan.ApplyAsync(one => one.TakeSeat()).AsTask(),
            "step" => _group.TransactAsync(new GroupTransaction().Apply(plan.Reference, one => one.Join())).AsTask(),
            _ => plan.UpdateAsync(one => one with { Users = 1 }).AsTask(),
        };
    }

    [Fact]
    public async Task A_first_change_may_set_those_members_to_zero_or_change_nothing()
    {
        var (applied, updated) = (StateOf<Plan>("applied"), StateOf<Plan>("updated"));

        Assert.False(await applied.ApplyAsync(one => one.IsOpen()));
        await applied.ApplyAsync(one => one.Open("acme", 0));
        var seats = await updated.UpdateWithResultAsync(one => (new Plan("acme", 0), one.Seats));

        Assert.Equal(new("acme", 0) { NeedsApproval = false }, applied.Value);
        Assert.Equal(new("acme", 0), updated.Value);
        Assert.Equal(0, seats);
    }

    [Fact]
    public async Task An_operation_that_changes_nothing_is_rejected_if_its_answer_would_be_wrong()
    {
        var error = await Assert.ThrowsAsync<OperationRejectedException>(async () => await StateOf<Plan>().ApplyAsync(one => one.HasRoom()));

        Assert.Contains("initial value", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_answer_that_differs_in_each_run_is_not_taken_for_a_wrong_one()
    {
        Assert.InRange(await StateOf<Plan>().ApplyAsync(one => one.Draw()), 0, long.MaxValue);
    }

    [Fact]
    public async Task Without_a_usable_constructor_the_result_must_have_each_value()
    {
        var club = StateOf<Club>();

        await Assert.ThrowsAsync<OperationRejectedException>(async () => await club.ApplyAsync(one => one.Found(false)));
        await club.ApplyAsync(one => one.Found(true));

        Assert.Empty(club.Value.Members);
    }

    private IReplicatedState<T> StateOf<T>(string name = "state") => _group.GetState(new StateReference<T>(GrainId.Create("plan", "one"), name));

    [GenerateSerializer, Alias("SkippedValue.Plan")]
    public sealed record Plan(string? Tenant, int Seats = 100)
    {
        [Id(0)] public bool NeedsApproval { get; set; } = true;

        [Id(1)] public int Users { get; set; }

        [Operation] public void Join() => Users++;

        [Operation] public bool HasRoom() => Users < Seats;

        [Operation] public long Draw() => Random.Shared.NextInt64(Users, long.MaxValue);

        [Operation] public bool IsOpen() => Tenant is not null;

        [Operation] public OperationResult<Plan, bool> TakeSeat() => (this with { Seats = Seats - 1, NeedsApproval = true }, true);

        [Operation]
        public OperationResult<Plan, bool> Open(string tenant, int seats) =>
            (new Plan(tenant, seats) { NeedsApproval = false, Users = Users }, true);
    }

    [GenerateSerializer, Alias("SkippedValue.Club")]
    public sealed class Club(Uri site)
    {
        [Id(0)] public string Host { get; set; } = site.Host;

        [Id(1)] public List<string> Members { get; set; } = [];

        [Operation]
        public void Found(bool setsMembers)
        {
            Host = "club";
            if (setsMembers)
                Members = [];
        }
    }
}
