using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Runtime;
using Orleans.Runtime.GrainDirectory;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

public sealed class StoppingSiloCacheTests
{
    private static readonly SiloAddress Self = SiloAddress.New(IPAddress.Loopback, 1, 1);
    private static readonly SiloAddress Other = SiloAddress.New(IPAddress.Loopback, 2, 1);
    private static readonly GrainId Grain = GrainId.Create("cart", "one");

    [Theory]
    [InlineData(SiloStatus.Active, SiloStatus.Active, true)]
    [InlineData(SiloStatus.Active, SiloStatus.ShuttingDown, false)]
    [InlineData(SiloStatus.Active, SiloStatus.Stopping, false)]
    [InlineData(SiloStatus.ShuttingDown, SiloStatus.ShuttingDown, true)]
    public async Task An_address_is_forgotten_if_its_silo_stops_and_another_stays(SiloStatus own, SiloStatus other, bool isKept)
    {
        var members = Members(SiloStatus.Active, SiloStatus.Active);
        await using var cache = new StoppingSiloCache(new OneEntry(), Self, () => members);
        cache.AddOrUpdate(new GrainAddress { GrainId = Grain, SiloAddress = Other }, 0);
        Assert.True(cache.LookUp(Grain, out _, out _));

        members = Members(own, other);

        Assert.Equal(isKept, cache.LookUp(Grain, out _, out _));
        Assert.Equal(isKept, cache.KeyValues.Any());
    }

    [Fact]
    public async Task A_stopping_silo_keeps_its_own_addresses()
    {
        await using var cache = new StoppingSiloCache(new OneEntry(), Self, () => Members(SiloStatus.ShuttingDown, SiloStatus.Active));
        cache.AddOrUpdate(new GrainAddress { GrainId = Grain, SiloAddress = Self }, 0);

        Assert.True(cache.LookUp(Grain, out _, out _));
    }

    [Fact]
    public async Task The_inner_cache_is_disposed_of()
    {
        var inner = new OneEntry();

        await new StoppingSiloCache(inner, Self, () => Members(SiloStatus.Active, SiloStatus.Active)).DisposeAsync();

        Assert.True(inner.IsDisposed);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_cache_of_the_application_is_not_wrapped(bool isAddedFirst)
    {
        var own = new OneEntry();
        var services = new ServiceCollection();
        if (!isAddedFirst)
            LeaseHosting.AddTo(services);
        services.AddSingleton<IGrainDirectoryCache>(own);
        LeaseHosting.AddTo(services);
        await using var provider = services.BuildServiceProvider();

        Assert.Same(own, provider.GetRequiredService<IGrainDirectoryCache>());
    }

    private static ClusterMembershipSnapshot Members(SiloStatus own, SiloStatus other) => new(
        ImmutableDictionary<SiloAddress, ClusterMember>.Empty.Add(Self, new(Self, own, "self")).Add(Other, new(Other, other, "other")),
        new MembershipVersion(1));

    private sealed class OneEntry : IGrainDirectoryCache, IAsyncDisposable
    {
        private GrainAddress? _entry;

        public bool IsDisposed { get; private set; }

        public IEnumerable<(GrainAddress ActivationAddress, int Version)> KeyValues => _entry is null ? [] : [(_entry, 0)];

        public void AddOrUpdate(GrainAddress value, int version) => _entry = value;

        public bool Remove(GrainId key) => Interlocked.Exchange(ref _entry, null) is not null;

        public bool Remove(GrainAddress key) => Remove(key.GrainId);

        public void Clear() => _entry = null;

        public bool LookUp(GrainId key, [NotNullWhen(true)] out GrainAddress? result, out int version)
        {
            result = _entry;
            version = 0;
            return result is not null;
        }

        public ValueTask DisposeAsync()
        {
            IsDisposed = true;
            return ValueTask.CompletedTask;
        }
    }
}
