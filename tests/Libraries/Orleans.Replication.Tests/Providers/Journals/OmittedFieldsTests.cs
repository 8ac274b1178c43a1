using System.Collections.Concurrent;
using System.Collections.Immutable;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Tests.Groups.States;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <summary>A view with a field without an <c>[Id]</c> is the same after an activation, also with <c>[StoredView]</c>.</summary>
public sealed class OmittedFieldsTests(RefactoringTests.Silo silo) : IClassFixture<RefactoringTests.Silo>
{
    private readonly IPaymentsGrain _grain = silo.Grains(0).GetGrain<IPaymentsGrain>(Guid.NewGuid().ToString());

    public interface IPaymentsGrain : IGrainWithStringKey
    {
        Task PayAsync(int count, bool hasInvoices);

        Task<(int Total, int Invoices, int Replayed)> LookAsync();

        Task LeaveAsync();
    }

    private Serializer Serializer => silo.Services(0).GetRequiredService<Serializer>();

    private Journal Journal => new(
        JournalTable.Header(LedgerGrain.ProviderName, _grain.GetGrainId()),
        () => silo.Services(0).GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default));

    [Fact]
    public async Task A_view_that_would_lose_a_field_is_not_stored_and_warns_once()
    {
        await _grain.PayAsync(12, hasInvoices: true);
        await _grain.PayAsync(1, hasInvoices: true);

        Assert.Equal((13, 13, 13), await ActivateAgainAsync());
        Assert.Null(await Journal.ReadViewAsync());
        Assert.Matches(@"\[Id\].*\[NonSerialized\]", Assert.Single(silo.Log.Of(LogLevel.Warning, "Payments._invoices")));
    }

    [Fact]
    public async Task A_view_whose_field_comes_back_is_stored_and_used()
    {
        await _grain.PayAsync(12, hasInvoices: false);
        await Wait.UntilAsync("a snapshot", async () => await Journal.ReadViewAsync() is not null);
        await _grain.PayAsync(3, hasInvoices: true);

        Assert.Equal((15, 3, 3), await ActivateAgainAsync());
    }

    [Fact]
    public async Task A_view_that_was_stored_without_the_check_is_ignored()
    {
        await _grain.PayAsync(5, hasInvoices: true);
        await StoreUncheckedAsync();

        Assert.Equal((5, 5, 5), await ActivateAgainAsync());
    }

    [Fact]
    public async Task An_unchecked_view_is_used_if_its_events_cannot_be_read()
    {
        await Journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 0xFF }], TestContext.Current.CancellationToken);
        await StoreUncheckedAsync();
        await _grain.PayAsync(12, hasInvoices: false);
        await Wait.UntilAsync("a later snapshot", async () => JournalView.Decode((await Journal.ReadViewAsync())!.Value).Count == 13);

        Assert.Equal((13, 0, 0), await ActivateAgainAsync());
        Assert.Equal($"{typeof(Payments)} 1", JournalView.Decode((await Journal.ReadViewAsync())!.Value).Builder);
        Assert.Single(silo.Log.Of(LogLevel.Warning, "It is used anyway"));
    }

    [Theory, InlineData(true), InlineData(false)]
    public void A_loss_is_found_in_base_classes_members_and_items(bool isLost)
    {
        var part = new LatePayments();
        part.Apply(isLost ? "invoice" : "");
        object[] holders =
        [
            part, new Holder<object>(part), new Holder<IReadOnlyList<object>>([part, part]), new[] { part }, (1, part),
            new HashSet<object> { part }, ImmutableArray.Create(part), ImmutableList.Create<object>(part),
            new Dictionary<object, int> { [part] = 1 }, new ConcurrentDictionary<string, object> { ["a"] = part, ["b"] = 1 },
        ];

        Assert.All(holders, holder => Assert.True(HasOmitted(new Holder<object>(holder))));
        Assert.All(holders, holder => Assert.Equal(isLost ? $"{typeof(Payments)}._invoices" : null, FindLost(holder)));
    }

    [Fact]
    public void Fields_that_a_constructor_or_a_setter_restores_are_no_loss() =>
        Assert.Null(FindLost(new Restored { Tags = ["c", "a", "b"] }));

    [Fact]
    public void A_declared_class_counts_also_without_an_object() =>
        Assert.True(HasOmitted(new Holder<List<Payments>>([])));

    [Fact]
    public void Ordinary_views_need_no_check()
    {
        List<object?> parts =
        [
            new Total { Replayed = 1 }, _grain, _grain.GetGrainId(), silo.Address(0), StreamId.Create("a", "b"), null,
            DateTimeOffset.UnixEpoch, default(ImmutableArray<Total>), new Dictionary<string, int?> { ["a"] = 1 },
        ];
        parts.Add(parts);

        Assert.All(parts, part => Assert.False(OmittedFields.AreIn(new Holder<object?>(part), namesTypes: true)));
    }

    private bool HasOmitted<T>(Holder<T> view) =>
        OmittedFields.AreIn(view, Nesting.Measure(Serializer.SerializeToArray(view)).NamesTypes);

    private string? FindLost(object view) =>
        OmittedFields.FindLost(view, Serializer.Deserialize<object>(Serializer.SerializeToArray(view))!);

    /// <summary>Stores the view of all events as release 0.5.0 does.</summary>
    private async Task StoreUncheckedAsync()
    {
        using var reading = await Journal.OpenAsync(default, TestContext.Current.CancellationToken);
        var bytes = Serializer.SerializeToArray(new Payments { Total = (int)reading.Position.Count });
        await Journal.WriteViewAsync(new(reading.Position.Incarnation, reading.Position.Count, $"{typeof(Payments)} 1", bytes));
    }

    private async Task<(int Total, int Invoices, int Replayed)> ActivateAgainAsync()
    {
        await _grain.LeaveAsync();
        return await _grain.LookAsync();
    }

#pragma warning disable ORLEANS0004 // Fields without an [Id] are the subject of these tests.
    [GenerateSerializer, StoredView(version: 1, Every = 10)]
    public class Payments
    {
        private readonly HashSet<string> _invoices = [];

        [NonSerialized]
        private int _replayed;

        [Id(0)]
        public int Total { get; set; }

        public (int, int, int) Look() => (Total, _invoices.Count, _replayed);

        public void Apply(string invoice)
        {
            _replayed++;
            if (invoice is "" || _invoices.Add(invoice))
                Total++;
        }
    }

    [GenerateSerializer]
    public sealed class LatePayments : Payments;

    [GenerateSerializer]
    public sealed record Holder<T>(T Part);

    [GenerateSerializer]
    public sealed class Restored
    {
        private HashSet<string> _tags = [];

        public Restored() => Count = () => _tags.Count;

        public Lock Gate { get; } = new();

        public Func<int> Count { get; }

        [Id(0)]
        public IList<string> Tags { get => [.. _tags.Order()]; set => _tags = [.. value]; }
    }
#pragma warning restore ORLEANS0004

    [LogConsistencyProvider(ProviderName = LedgerGrain.ProviderName)]
    public sealed class PaymentsGrain : JournaledGrain<Payments, string>, IPaymentsGrain
    {
        public Task PayAsync(int count, bool hasInvoices)
        {
            RaiseEvents(Enumerable.Range(Version, count).Select(number => hasInvoices ? $"{number}" : ""));
            return ConfirmEvents();
        }

        public Task<(int Total, int Invoices, int Replayed)> LookAsync() => Task.FromResult(State.Look());

        public Task LeaveAsync()
        {
            DeactivateOnIdle();
            return Task.CompletedTask;
        }
    }
}
