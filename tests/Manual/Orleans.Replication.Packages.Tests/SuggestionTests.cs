using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Orleans.Replication.Analyzers;

namespace Orleans.Replication.Packages.Tests;

/// <summary>Each case has the number of the rule that reports it, or 0 if it is right. No other rule may report it.</summary>
public sealed class SuggestionTests
{
    private static readonly DiagnosticAnalyzer[] Guesses =
        [new TransactionAnalyzer(), new UpdateAnalyzer(), new ConstructorAnalyzer()];

    /// <summary>A step with an ignored result is no guess, because it throws.</summary>
    [Fact]
    public void A_guess_is_a_suggestion() => Assert.All(
        Guesses.Append(new InitializerAnalyzer()).SelectMany(analyzer => analyzer.SupportedDiagnostics),
        rule => Assert.Equal(rule.Id == "ORLREP016" ? DiagnosticSeverity.Warning : DiagnosticSeverity.Info, rule.DefaultSeverity));

    [Theory]
    [InlineData(0, "t.Apply(to, w => w.Take(1)).Apply(to, w => w.Add(1));")]
    [InlineData(0, "t.Apply(to, w => w.Take(1), out _);")]
    [InlineData(0, "t.Apply(to, w => w.Copy());")]
    [InlineData(0, "t.Apply(to, new Check());")]
    [InlineData(0, "t.Apply(new DictionaryReference<int, int>(), new Check());")]
    [InlineData(0, "t.Apply(to, w => w.Take(1), out var taken).ApplyOrCancel(to, w => w.Take(1)).ApplyOrCancel(to, new Check());")]
    [InlineData(3, "t.ApplyOrCancel(to, w => w.Cents > 0);")]
    [InlineData(12, "await own.UpdateAsync(async w => { if (w.Cents > 0) return w; await Task.Yield(); n = 1; return w; });")]
    [InlineData(12, "await own.UpdateAsync(w => { if (w.Cents > 0) (_won, _) = (true, 1); return w; });")]
    [InlineData(12, "await own.UpdateAsync(w => { n += w.Cents; return w; });")]
    [InlineData(12, "List<int> all = []; await own.UpdateWithResultAsync(w => { all.Add(1); return (w, 1); });")]
    [InlineData(0, "await own.UpdateAsync(w => { _won = false; if (w.Cents > 0) _won = true; return w; });")]
    [InlineData(0, "await own.UpdateAsync(w => { if (w.Cents > 0) { n = 0; return w; } n = 1; return w; });")]
    [InlineData(0, "await own.UpdateAsync(w => w with { Cents = n = w.Cents + 1 });")]
    [InlineData(0, "int? price = null; await own.UpdateAsync(w => { var x = price ??= 1; w.Cents += x++; return w; });")]
    [InlineData(13, "if (await own.ReadAsync(w => w.Cents) < n) return; t.Apply(own.Reference, w => w.Add(-n));")]
    [InlineData(13, "var from = own.Reference; if (own.Value.Cents > 0) t.Apply(from, new Pay());")]
    [InlineData(13, "if (await group.GetState(to).ReadAsync(w => w.Cents) > 0) t.Apply(to, w => w.Add(-1));")]
    [InlineData(13, "var other = group.GetState(to); t.Write(to, await other.ReadAsync());")]
    [InlineData(13, "n = own.Value.Cents; t.Clear(own.Reference).Apply(to, w => w.Add(n));")]
    [InlineData(13, "if (own.Value.Cents > 0) Spend(t);")]
    [InlineData(0, "var (w, version) = await own.ReadVersionedAsync(); t.Write(own.Reference, w).Require(own.Reference, version);")]
    [InlineData(0, "if (own.Value.Cents > 0) t.ApplyOrCancel(own.Reference, w => w.Take(1)).Apply(to, w => w.Add(1));")]
    public Task Transactions_and_updates(int rule, string statements) => CheckAsync(rule, $$"""
        [GenerateSerializer]
        public sealed record Wallet
        {
            [Id(0)] public int Cents { get; set; }
            [Operation] public int Add(int cents) => Cents += cents;
            [Operation] public bool Take(int cents) => (Cents -= cents) >= 0;
            [Operation] public OperationResult<Wallet, bool> Copy() => (this, false);
        }
        class Pay : IReplicatedOperation<Wallet, int>
        {
            public OperationResult<Wallet, int> Apply(Wallet state, in OperationContext context) => (state, state.Cents--);
        }
        class Check : IReplicatedOperation<Wallet, bool>, IDictionaryOperation<int, int, bool>
        {
            public OperationResult<Wallet, bool> Apply(Wallet state, in OperationContext context) => (state, false);
            public bool Apply(IDictionaryItems<int, int> items, in OperationContext context) => false;
        }
        [Replicated]
        class WalletGrain(IReplicatedState<Wallet> own, IReplicationGroup group) : Grain
        {
            bool _won;
            async Task Run(GroupTransaction t, StateReference<Wallet> to) { var n = 0; {{statements}} }
            void Spend(GroupTransaction t) => t.Apply(own.Reference, w => w.Add(-1));
        }
        """);

    [Theory]
    [InlineData(14, "record Plan(string Tenant, int Seats = 100);")]
    [InlineData(14, "record struct Plan(string Tenant, int Seats = 100);")]
    [InlineData(14, "class Plan { public Plan(int seats) { } [Id(0)] List<int> _all = []; }")]
    [InlineData(14, "record Plan(int Seats) : Offer; record Offer { [Id(0)] public bool IsOpen { get; set; } = true; }")]
    [InlineData(0, "record Plan(string? Tenant = null, int Seats = 100);")]
    [InlineData(0, "record Plan(string Tenant, int Seats = 0, string Note = null!) { const int Max = 9; }")]
    [InlineData(0, "record Plan(string Tenant, int Seats = 100) { public Plan() : this(\"\") { } }")]
    [InlineData(0, "record Plan(Line Line); [GenerateSerializer] record Line(string Item, int Count = 1);")]
    [InlineData(15, "class Plan(int left = 2) { [Operation] public void Sell() => left--; }")]
    [InlineData(15, "class Plan(int left) { [Id(0)] public int Left { get; } = left; public bool IsOpen => left > 0; }")]
    [InlineData(15, "record Plan(List<Row> Rows); [GenerateSerializer] class Row(int left) { public void Sell() => left--; }")]
    [InlineData(0, "class Plan(int left) { [Id(0)] public int Left { get; set; } = left; }")]
    [InlineData(0, "class Plan(int left) { [Id(0)] public int Left { get => left; set => left = value; } }")]
    [InlineData(0, "[method: GeneratedActivatorConstructor] class Plan(TimeProvider time) { public object Time => time; }")]
    public Task Constructors(int rule, string state) =>
        CheckAsync(rule, $"class PlanGrain(IReplicatedState<Plan> plan); [GenerateSerializer] {state}");

    [Theory]
    [InlineData(true, "class Item(string kind) { [Id(0)] string _kind = kind; [Id(1)] int _durability = 100; }")]
    [InlineData(true, "class Item { internal Item() { } [Id(0)] public List<string> Tags { get; } = []; }")]
    [InlineData(true, "record Item(string Kind = null!, int Durability = 100);")]
    [InlineData(true, "record Item(int Size) : Thing; [GenerateSerializer] abstract record Thing { [Id(0)] int _uses = 9; }")]
    [InlineData(true, "struct Item() { [Id(0)] int _durability = 100; }")]
    [InlineData(false, "[UseActivator] struct Item() { [Id(0)] int _durability = 100; }")]
    [InlineData(false, "class Item { [Id(0)] int _durability = 100; }")]
    [InlineData(false, "record Item(string Kind, int Durability = 100) { public Item() : this(\"\") { } }")]
    [InlineData(false, "class Item(string kind) { [Id(0)] string _kind = kind; [Id(1)] int _uses = 0; const int Max = 9; }")]
    [InlineData(false, "[method: GeneratedActivatorConstructor] class Item(TimeProvider time) { [Id(0)] int _uses = 9; }")]
    [InlineData(false, "enum Item { Sword = 1 } class Plain(int size) { int _uses = 9; }")]
    public async Task Initial_values_that_a_read_skips(bool isReported, string type) => Assert.Equal(
        isReported ? [("ORLREP018", "Item")] : [],
        await Analysis.RunAsync($"[GenerateSerializer] {type}", new InitializerAnalyzer()));

    private static async Task CheckAsync(int rule, string code)
    {
        var reported = await Analysis.RunAsync(
            code, [.. Guesses, new OperationCallAnalyzer(), new OperationMethodAnalyzer(), new OneActivationAnalyzer()]);

        Assert.Equal(rule == 0 ? [] : [$"ORLREP{rule:D3}"], reported.Select(found => found.Rule));
    }
}
