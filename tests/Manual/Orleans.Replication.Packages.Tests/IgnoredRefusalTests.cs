using Orleans.Replication.Analyzers;

namespace Orleans.Replication.Packages.Tests;

/// <summary>The messages for an ignored result of a step, and for a dropped result of a whole transaction.</summary>
public sealed class IgnoredRefusalTests
{
    /// <summary>Sends a transaction that can be cancelled.</summary>
    private const string Send = "group.TransactAsync(t.RequireExists(to))";

    [Theory]
    [InlineData("t.Apply(to, w => w.Pay()).Apply(to, w => w.Add());")]
    [InlineData("t.Apply(to, new Check<bool?>());")]
    [InlineData("t.Apply(to, new Check<int?>());")]
    [InlineData("t.Apply(to, new Check<char>());")]
    [InlineData("t.Apply(to, new Check<string>());")]
    [InlineData("t.Apply(to, new Check<Answer[]>());")]
    [InlineData("t.Apply(to, w => w.PayOrNull());")]
    [InlineData("t.Apply(to, w => w.Copy());")]
    [InlineData("t.Apply(to, new Check<Answer>());")]
    [InlineData("t.Apply(to, new Check<Answer?>());")]
    [InlineData("t.Apply(items, new Check<Answer>());")]
    public async Task An_ignored_result_that_may_be_a_refusal_is_reported(string code) => Assert.Equal(["ORLREP016"], await RulesAsync(code));

    [Theory]
    [InlineData("t.Apply(to, w => w.Pay(), out var step);")]
    [InlineData("t.Apply(items, new Check<Answer>(), out var step);")]
    [InlineData("t.Apply(to, w => w.Note(Enum.Parse<Answer>(\"Paid\")));")]
    [InlineData("t.Apply(to, w => w.Pay(), out _).Apply(to, new Check<Answer?>(), out var _);")]
    [InlineData("t.Apply(to, new Check<bool>()).Apply(to, new Check<decimal>()).Apply(to, new Check<ValueTuple>());")]
    [InlineData("await group.GetState(to).ApplyAsync(w => w.Pay());")]
    public async Task A_step_that_ignores_no_refusal_is_accepted(string code) => Assert.Empty(await RulesAsync(code));

    [Theory]
    [InlineData("ApplyOrCancel(to, w => w.Take())")]
    [InlineData("ApplyOrCancel(to, new Check<bool>())")]
    [InlineData("ApplyOrCancel(items, new Check<bool>())")]
    [InlineData("Require(to, 1)")]
    [InlineData("Require(items, 1, 0)")]
    [InlineData("RequireExists(to)")]
    [InlineData("RequireExists(items, 1)")]
    [InlineData("RequireFirst(new LogReference<int>(), 1)")]
    public async Task Each_part_that_can_cancel_needs_the_result(string part) => Assert.Equal(
        ["ORLREP017"],
        await RulesAsync($"await group.TransactAsync(new GroupTransaction().{part}.AllowOverwrite().Clear(to));"));

    [Theory]
    [InlineData("var u = new GroupTransaction().RequireExists(to);")]
    [InlineData("GroupTransaction u = new(); if (t.Parts > 0) u.Apply(to, w => w.Add()).RequireExists(to);")]
    [InlineData("var u = new GroupTransaction(); u = u.ApplyOrCancel(to, w => w.Take());")]
    [InlineData("GroupTransaction u; u = new GroupTransaction().RequireExists(to);")]
    [InlineData("t.RequireExists(to); var u = t;")]
    [InlineData("var u = t.Parts > 0 ? t : new GroupTransaction().RequireExists(to);")]
    [InlineData("var u = t.Parts switch { 0 => t, _ => new GroupTransaction().RequireExists(to) };")]
    public async Task A_transaction_is_followed_through_variables(string code) =>
        Assert.Equal(["ORLREP017"], await RulesAsync($"{code} await group.TransactAsync(u);"));

    [Theory]
    [InlineData($"{Send};")]
    [InlineData($"await {Send}.ConfigureAwait(false);")]
    [InlineData($"await {Send}.AsTask().WaitAsync(TimeSpan.Zero);")]
    [InlineData($"{Send}.Preserve().GetAwaiter().GetResult();")]
    [InlineData($"{Send}.AsTask().Wait();")]
    [InlineData($"var unused = await {Send};")]
    [InlineData($"var unused = {Send}.Result;")]
    [InlineData($"var pending = {Send}; await pending;")]
    [InlineData($"async Task Pay() => await {Send};")]
    [InlineData($"Task Pay() => {Send}.AsTask();")]
    [InlineData($"Func<Task> pay = async () => await {Send};")]
    public async Task A_dropped_result_is_reported(string code) => Assert.Equal(["ORLREP017"], await RulesAsync(code));

    [Theory]
    [InlineData($"_ = await {Send}.ConfigureAwait(false);")]
    [InlineData($"var _ = await {Send};")]
    [InlineData($"if (await {Send} is {{ Committed: false }}) return;")]
    [InlineData($"var version = (await {Send}).Version;")]
    [InlineData($"var result = await {Send}; Console.WriteLine(result);")]
    [InlineData($"var result = await {Send}; result.ResultOf(new TransactionStep<int>());")]
    [InlineData($"var pending = {Send}.AsTask(); await pending; Console.WriteLine(pending.Result);")]
    [InlineData($"Task<TransactionResult> Pay() => {Send}.AsTask();")]
    [InlineData($"var pay = async () => await {Send};")]
    [InlineData($"await Xunit.Assert.ThrowsAsync<Exception>(async () => await {Send});")]
    public async Task A_result_that_is_used_or_discarded_is_accepted(string code) => Assert.Empty(await RulesAsync(code));

    [Theory]
    [InlineData("await group.TransactAsync(t.Apply(to, w => w.Add()).Set(items, 1, 1));")]
    [InlineData($"_ = await {Send}; await group.TransactAsync(new GroupTransaction().Set(items, 1, t.Parts));")]
    [InlineData($"_ = await {Send}; t = new(); await group.TransactAsync(t.Clear(to));")]
    [InlineData("var u = t.RequireExists(to); u = new(); await group.TransactAsync(u.Clear(to));")]
    public async Task A_transaction_that_commits_or_throws_needs_no_check(string code) => Assert.Empty(await RulesAsync(code));

    [Theory]
    [InlineData("left < 1 ? default : (left - 1, true)", true)]
    [InlineData("left switch { 0 => default, _ => (left - 1, true) }", true)]
    [InlineData("left < 1 ? (default, false) : (left - 1, true)", false)]
    [InlineData("left < 1 ? (left, default) : (0, false)", false)]
    public async Task A_default_that_becomes_a_tuple_is_reported(string result, bool isReported)
    {
        var reported = await Analysis.RunAsync(
            $"class Take {{ OperationResult<long, bool> Apply(long left) => {result}; }}", new OperationCallAnalyzer());

        Assert.Equal(isReported ? ["ORLREP019"] : [], reported.Select(found => found.Rule));
    }

    private static async Task<IEnumerable<string>> RulesAsync(string statements)
    {
        var code = $$"""
            enum Answer { Paid, TooPoor }
            class Wallet
            {
                [Operation] public int Add() => 1;
                [Operation] public bool Take() => false;
                [Operation] public Answer Pay() => Answer.TooPoor;
                [Operation] public Answer? PayOrNull() => null;
                [Operation] public OperationResult<Wallet, Answer?> Copy() => default;
                [Operation] public void Note(Answer answer) { }
            }
            class Check<T> : IReplicatedOperation<Wallet, T>, IDictionaryOperation<int, int, T>
            {
                public OperationResult<Wallet, T> Apply(Wallet state, in OperationContext context) => default;
                public T Apply(IDictionaryItems<int, int> items, in OperationContext context) => default!;
            }
            class Shop(IReplicationGroup group, StateReference<Wallet> to, DictionaryReference<int, int> items)
            {
                async Task Run(GroupTransaction t) { {{statements}} }
            }
            """;
        var reported = await Analysis.RunAsync(code, new TransactionAnalyzer());
        return reported.Select(found => found.Rule);
    }
}
